<?php

declare(strict_types=1);

$app = require dirname(__DIR__) . '/app.php';
$app->make(Illuminate\Contracts\Http\Kernel::class)->handle(Illuminate\Http\Request::capture())->send();

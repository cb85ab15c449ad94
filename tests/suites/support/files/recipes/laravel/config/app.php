<?php

declare(strict_types=1);

config(require dirname(__DIR__) . '/settings.php');

return ['locale' => 'en', 'providers' => Illuminate\Support\ServiceProvider::defaultProviders()->toArray()];

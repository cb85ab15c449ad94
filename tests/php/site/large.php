<?php

/* A new session of 50 kB that lives for `lifetime` seconds. */

declare(strict_types=1);

session_start(['gc_maxlifetime' => $_GET['lifetime']]);
$_SESSION['text'] = str_repeat('x', 50_000);

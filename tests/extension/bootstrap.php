<?php

declare(strict_types=1);

/** Loads the helpers of these tests, and the extension. */
spl_autoload_register(static function (string $class): void {
    $folders = ['RedisHa\\Tests\\' => __DIR__, 'RedisHa\\Typo3Sentinel\\' => dirname(__DIR__, 2) . '/php/typo3/Classes'];
    foreach ($folders as $prefix => $folder) {
        $path = "{$folder}/" . str_replace('\\', '/', substr($class, strlen($prefix))) . '.php';
        if (str_starts_with($class, $prefix) && is_file($path)) {
            require $path;
        }
    }
});

require dirname(__DIR__, 2) . '/php/autoload.php';

require __DIR__ . '/wait.php';

<?php

declare(strict_types=1);

/** Load the class `RedisHa\NAME` from `src/NAME.php`, and those of the Sentinel library from its folder (PSR-4). */
spl_autoload_register(static function (string $class): void {
    $isLibrary = str_starts_with($class, 'RedisHa\\Sentinel\\');
    [$folder, $prefix] = $isLibrary ? ['sentinel/src', 'RedisHa\\Sentinel\\'] : ['src', 'RedisHa\\'];
    $path = __DIR__ . "/{$folder}/" . str_replace('\\', '/', substr($class, strlen($prefix))) . '.php';
    // Unlike is_file(), this answers from PHP's cache of paths, and saves each request a system call for each class.
    if (str_starts_with($class, $prefix) && stream_resolve_include_path($path) !== false) {
        require $path;
    }
});

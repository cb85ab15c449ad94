<?php

declare(strict_types=1);

// For classic mode. TYPO3 reads additional.php before it writes typo3conf/autoload again, if that is missing.
spl_autoload_register(static function (string $class): void {
    static $folders;
    $folders ??= json_decode((string) file_get_contents(__DIR__ . '/composer.json'), true)['autoload']['psr-4'];
    foreach ($folders as $namespace => $folder) {
        $path = __DIR__ . "/{$folder}" . strtr(substr($class, strlen($namespace)), '\\', '/') . '.php';
        if (str_starts_with($class, $namespace) && is_file($path)) {
            require $path;
        }
    }
});

<?php

declare(strict_types=1);

// Stores and reads five entries a second, each with a new connection like a request. Prints the time of each success.

require 'Symfony/Component/Cache/autoload.php';

for ($number = 1;; $number++) {
    try {
        require __DIR__ . '/cache.php';
        $isStored = $cache->save($cache->getItem('number')->set($number));
        echo $isStored && $cache->getItem('number')->get() === $number ? 'done ' . microtime(true) : 'not stored', "\n";
    } catch (Exception $error) {
        echo $error->getMessage(), "\n";
    }
    usleep(200_000);
}

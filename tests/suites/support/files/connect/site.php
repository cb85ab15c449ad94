<?php

/**
 * Writes with the options of the page cache, which it passes to phpredis as TYPO3's backend does.
 *
 * usage: php site.php SETTINGS
 */

declare(strict_types=1);

require $argv[1];
$options = $GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations']['pages']['options'];

for ($number = 1;; $number++) {
    try {
        $redis = new Redis();
        $redis->connect($options['hostname'], $options['port'], $options['connectionTimeout']);
        $redis->auth($options['password']); // with a user, this is a list of both
        [, $replicas, $client] = $redis->pipeline()
            ->set("site:$number", $number)
            ->wait(1, 500)
            ->rawCommand('CLIENT', 'INFO')
            ->exec();
        if ($replicas && preg_match('/laddr=(\S+)/', $client, $match)) {
            echo "site:$number confirmed by $match[1]\n";
        }
    } catch (RedisException $error) {
        echo "site:$number not confirmed: {$error->getMessage()}\n";
    }
    usleep(500_000);
}

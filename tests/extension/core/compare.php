<?php

declare(strict_types=1);

/*
 * Compares the speed of the extension with TYPO3's own Redis backends, and tests both in a small memory.
 *
 *     php tests/extension/core/compare.php CORE PACKAGES [ENTRIES] [DELAY_MS]
 *
 * CORE and PACKAGES are those of run.php. ENTRIES: how many the caches have during a flush of 100, 100000 by default.
 * DELAY_MS: how long data take to Redis and back, as if it ran on another machine. Both then use a single Redis.
 * Both take turns at every operation, so that other programs slow both down. The figures are medians.
 */

use RedisHa\Tests\core\Services;
use RedisHa\Tests\RedisSet;
use RedisHa\Tests\Server;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Cache\Backend\AbstractBackend;
use TYPO3\CMS\Core\Cache\Backend\RedisBackend;
use TYPO3\CMS\Core\Cache\Frontend\VariableFrontend;
use TYPO3\CMS\Core\Session\Backend\RedisSessionBackend;
use TYPO3\CMS\Core\Utility\GeneralUtility;

require __DIR__ . '/install.php';

const PASSWORD = 'password';

[, $core, $packages] = $argv + [1 => '', ''];
$entries = (int) ($argv[3] ?? 100_000);
$delayMs = (float) ($argv[4] ?? 0);
if (!is_dir($core) || !is_dir($packages)) {
    exit("usage: php compare.php CORE PACKAGES [ENTRIES] [DELAY_MS]\n");
}
[$folder, $version] = install((string) realpath($core), (string) realpath($packages));
putenv("CORE_VENDOR={$folder}/vendor");
putenv('CORE_MODE=own');
require "{$folder}/vendor/autoload.php";
require __DIR__ . '/bootstrap.php';

/** Print the medians of two operations that take turns, in ms. */
function compare(string $what, int $times, Closure $core, Closure $ours): void
{
    $all = [[], []];
    for ($number = 0; $number < $times; $number++) {
        foreach ($number % 2 === 0 ? [0, 1] : [1, 0] as $which) {
            $start = hrtime(true);
            [$core, $ours][$which]($number);
            $all[$which][] = (hrtime(true) - $start) / 1e6;
            gc_collect_cycles(); // Closes the connections of caches that are not used any more.
        }
    }
    [$coreMs, $oursMs] = array_map(static function (array $durations): float {
        sort($durations);

        return $durations[intdiv(count($durations), 2)];
    }, $all);
    printf("%-45s core %9.3f ms, extension %9.3f ms: %.2f times as fast\n", $what, $coreMs, $oursMs, $coreMs / $oursMs);
}

/** @param class-string<AbstractBackend> $class */
function cache(string $class, array $options): AbstractBackend
{
    static $isNew;
    $isNew ??= (new ReflectionMethod(AbstractBackend::class, '__construct'))->getNumberOfParameters() === 1;
    $backend = $isNew ? new $class($options) : new $class('production', $options);
    $backend->initializeObject();
    new VariableFrontend("cache{$options['database']}", $backend);

    return $backend;
}

/** Run something while another process reads an entry again and again. Return the longest time for one, in ms. */
function longestWait(int $port, Closure $run): float
{
    $read = '$redis = new Redis(); $redis->connect("127.0.0.1", (int) $argv[1]); $most = 0; stream_set_blocking(STDIN, false);'
        . '$redis->auth("' . PASSWORD . '");'
        . 'echo "ready\n"; while (fgets(STDIN) === false) { $start = hrtime(true); $redis->get("x");'
        . '$most = max($most, hrtime(true) - $start); usleep(200); } echo $most / 1e6;';
    $process = proc_open([PHP_BINARY, '-r', $read, '--', (string) $port], [['pipe', 'r'], ['pipe', 'w']], $pipes);
    fgets($pipes[1]);
    $run();
    fwrite($pipes[0], "end\n");
    $most = (float) stream_get_contents($pipes[1]);
    proc_close($process);

    return $most;
}

/** Start a relay to a port that delays all data; return its process and port. */
function relay(int $port, float $delayMs): array
{
    $own = Server::freePort();
    $process = proc_open([PHP_BINARY, __DIR__ . '/relay.php', (string) $own, (string) $port, (string) ($delayMs / 2)], [1 => ['pipe', 'w']], $pipes);
    fgets($pipes[1]);

    return [$process, $own];
}

$relay = null;
$set = new RedisSet(PASSWORD);
$database = (string) tempnam(sys_get_temp_dir(), 'redis-ha-sqlite-');
try {
    $set->start();
    // TYPO3's own backend can stop Redis for so long that replicas take it for dead.
    foreach ($set->servers as $redis) {
        $redis->run('CONFIG', 'SET', 'min-replicas-to-write', 0);
    }
    $GLOBALS['EXEC_TIME'] = time();
    $GLOBALS['TYPO3_CONF_VARS'] = ['SYS' => ['encryptionKey' => 'a key']];
    GeneralUtility::setContainer(new Services($database));
    $sentinels = array_map(static fn ($server): string => "127.0.0.1:{$server->port}", $set->sentinels);
    $servers = ['sentinels' => $sentinels, 'master' => RedisSet::MASTER];
    $port = $set->master()->port;
    if ($delayMs > 0) {
        [$relay, $port] = relay($port, $delayMs);
        $servers = ['server' => "127.0.0.1:{$port}"];
    }
    Setup::apply([...$servers, 'password' => PASSWORD, 'readTimeoutS' => 5.0]);
    $server = ['hostname' => '127.0.0.1', 'port' => $port, 'password' => PASSWORD];
    $start = static fn (string $class, array $options): Closure => static function () use ($class, $options): void {
        foreach (range(4, 14) as $number) {
            cache($class, ['database' => $number] + $options);
        }
    };
    echo "TYPO3 {$version}\n";
    compare('start 11 caches', 101, $start(RedisBackend::class, $server), $start(RedisSentinelBackend::class, []));
    $core = cache(RedisBackend::class, ['database' => 8] + $server);
    $ours = cache(RedisSentinelBackend::class, ['database' => 9]);
    $data = random_bytes(8000);
    $tags = array_map(static fn (int $number): string => "tag{$number}", range(1, 10));
    $each = static fn (Closure $use): array => [fn (int $number) => $use($core, $number), fn (int $number) => $use($ours, $number)];

    compare('store 8 kB with 10 tags', 1001, ...$each(static fn ($cache, $number) => $cache->set("entry{$number}", $data, $tags)));
    compare('read 8 kB', 5001, ...$each(static fn ($cache) => $cache->get('entry1')));
    // Both have the same keys. The extension fills them faster, and without the delay.
    $direct = ['port' => $set->master()->port] + $server;
    $fillers = array_map(static fn (int $number) => cache(RedisSentinelBackend::class, ['database' => $number] + $direct), [8, 9]);
    foreach ($fillers as $cache) {
        for ($number = 0; $number < 21_000; $number++) {
            $cache->set("page{$number}", 'text', ['group' . intdiv($number, 100)]);
        }
    }
    $groups = static fn (int $number): array => array_map(static fn (int $tag): string => 'group' . ($number * 10 + $tag), range(0, 9));
    compare('flush 10 tags with 100 entries each', 21, ...$each(static fn ($cache, $number) => $cache->flushByTags($groups($number))));

    foreach ($fillers as $cache) {
        $cache->flush();
        for ($number = 0; $number < $entries; $number++) {
            $cache->set("page{$number}", 'text', ['all' . $number % 10, 'group' . intdiv($number, 100)]);
        }
    }
    compare("flush 100 of {$entries} entries", 21, ...$each(static fn ($cache, $number) => $cache->flushByTag("group{$number}")));
    foreach (['core' => $core, 'extension' => $ours] as $name => $cache) {
        $wait = longestWait($port, static fn () => array_map($cache->flushByTag(...), array_map(fn ($tag) => "group{$tag}", range(30, 50))));
        printf("longest wait of another process meanwhile, %s: %.1f ms\n", $name, $wait);
        $wait = longestWait($port, static fn () => $cache->flushByTag('all1'));
        printf("longest wait while %d entries are flushed, %s: %.1f ms\n", $entries / 10, $name, $wait);
        $cache->flush();
    }

    $old = new RedisSessionBackend();
    $new = new RedisSentinelSessions();
    $old->initialize('FE', ['database' => 2] + $server);
    $new->initialize('FE', ['database' => 2]);
    for ($number = 0; $number < 3000; $number++) {
        $new->set("session{$number}", ['ses_userid' => 1, 'ses_data' => str_repeat('x', 300)]);
        if ($number === 499) {
            compare('list 500 sessions', 51, $old->getAll(...), $new->getAll(...));
            // No backend can be faster than one round trip with known keys, and decoding.
            $redis = new Redis();
            $redis->connect('127.0.0.1', $port);
            $redis->auth(PASSWORD);
            $redis->select(2);
            $keys = $redis->keys('*');
            $decode = static fn (string $text): array => json_decode($text, true);
            compare('  limit: one MGET and json_decode', 51, $old->getAll(...), static fn () => array_map($decode, $redis->mGet($keys)));
            $oneByOne = static fn () => array_map($decode, array_map($redis->get(...), $keys));
            compare('  with a GET for each in place of core', 11, $oneByOne, $new->getAll(...));
        }
    }

    if ($delayMs === 0.0) {
        foreach ($set->servers as $redis) {
            $redis->run('CONFIG', 'SET', 'maxmemory-policy', 'volatile-ttl');
            $redis->run('CONFIG', 'SET', 'maxmemory', '24mb');
        }
        $page = random_bytes(4000);
        for ($number = 0; $number < 100_000; $number++) {
            $ours->set("page{$number}", $page, ["pageId_{$number}", 'all' . $number % 10], 86_400);
        }
        preg_match('/errorstat_OOM:count=(\d+)/', (string) $set->master()->run('INFO', 'errorstats'), $refused);
        printf(
            "24 MB, 3000 sessions, 100000 pages of 4 kB written: %d sessions left, %d writes refused\n",
            count($new->getAll()),
            $refused[1] ?? 0,
        );
    }
} finally {
    if ($relay !== null) {
        proc_terminate($relay);
    }
    $set->stop();
    unlink($database);
}

<?php

declare(strict_types=1);

/*
 * Runs TYPO3's own tests for its Redis backends against those of the extension: directly and through Sentinels,
 * before and after a failover.
 *
 *     php tests/extension/core/run.php CORE [PACKAGES [own|coverage]]
 *
 * CORE: a source checkout of typo3/cms-core. Its folder Tests is not in released packages.
 * PACKAGES: a folder with the packages that it needs, as zip files with a version in their composer.json.
 *     Without it Composer uses its own repositories.
 * own tests TYPO3's own backends instead.
 * coverage tests the library too, and prints which lines ran. PHP needs the extension pcov.
 *
 * ExtensionTest.php follows, with what those do not do.
 */

use RedisHa\Tests\RedisSet;
use RedisHa\Tests\Server;
use SebastianBergmann\CodeCoverage\Report\Text;
use SebastianBergmann\CodeCoverage\Report\Thresholds;

require dirname(__DIR__) . '/bootstrap.php';
require __DIR__ . '/install.php';

/** Print the share of lines that ran in any of the tests. */
function report(string $folder): void
{
    require "{$folder}/vendor/autoload.php";
    $coverage = null;
    foreach ((array) glob("{$folder}/*.cov") as $file) {
        $part = include $file;
        $coverage?->merge($part);
        $coverage ??= $part;
        unlink($file);
    }
    echo (new Text(Thresholds::default(), showOnlySummary: false))->process($coverage);
}

[, $core, $packages, $purpose] = $argv + [1 => '', '', ''];
if (!is_dir("{$core}/Tests") || ($packages !== '' && !is_dir($packages)) || !in_array($purpose, ['', 'own', 'coverage'], true)) {
    fwrite(STDERR, "usage: php run.php CORE [PACKAGES [own|coverage]]; CORE needs the folder Tests\n");
    exit(2);
}
if (Server::program() === null) {
    fwrite(STDERR, Server::NO_PROGRAM . "\n");
    exit(2);
}
[$core, $packages] = [realpath($core), $packages === '' ? '' : realpath($packages)];
[$folder, $version] = install($core, $packages);
$set = new RedisSet('');
$failed = 0;
try {
    $set->start();
    foreach (['before', 'after'] as $time) {
        foreach ($purpose === 'own' ? ['own'] : ['direct', 'sentinel'] as $mode) {
            $sentinels = array_map(static fn ($server): string => "127.0.0.1:{$server->port}", $set->sentinels);
            $environment = [
                'CORE_VENDOR' => "{$folder}/vendor",
                'CORE_MODE' => $mode,
                'CORE_SENTINELS' => implode(',', $sentinels),
                'typo3TestingRedisHost' => '127.0.0.1',
                'typo3TestingRedisPort' => (string) $set->master()->port,
            ] + getenv();
            $files = [];
            foreach (['Functional/Cache', 'Functional/Session', 'Unit/Session'] as $tests) {
                $files[$tests] = glob("{$core}/Tests/{$tests}/Backend/Redis*Test.php")[0];
            }
            if ($mode === 'sentinel' && $time === 'after') {
                $files['extension'] = __DIR__ . '/ExtensionTest.php';
                $files += $purpose === 'coverage' ? ['library' => dirname(__DIR__) . '/sentinel', 'parts' => dirname(__DIR__) . '/typo3'] : [];
            }
            foreach ($files as $tests => $file) {
                echo "TYPO3 {$version}, {$mode}, {$time} the failover, {$tests}: ";
                $words = [PHP_BINARY, '-d', 'apc.enable_cli=1', "{$folder}/vendor/bin/phpunit", '--no-configuration'];
                $words = [...$words, '--do-not-cache-result', '--bootstrap', __DIR__ . '/bootstrap.php', $file];
                if ($purpose === 'coverage') {
                    $name = "{$folder}/{$mode}-{$time}-" . basename($file) . '.cov';
                    $code = dirname(__DIR__, 3) . '/php';
                    $words = [...$words, '--coverage-php', $name];
                    $words = [...$words, '--coverage-filter', "{$code}/sentinel/src", '--coverage-filter', "{$code}/typo3/Classes"];
                }
                $process = proc_open($words, [1 => ['pipe', 'w']], $pipes, null, $environment);
                $output = (string) stream_get_contents($pipes[1]);
                $isPassed = proc_close($process) === 0;
                $failed += $isPassed ? 0 : 1;
                preg_match_all('/^(?:OK|Tests:).*/m', $output, $found);
                echo $isPassed ? implode(' ', $found[0]) . "\n" : "\n{$output}\n";
            }
        }
        if ($time === 'before') {
            $set->failOver();
            $set->settle();
        }
    }
} finally {
    $set->stop();
}
if ($purpose === 'coverage') {
    report($folder);
}
exit($failed > 0 ? 1 : 0);

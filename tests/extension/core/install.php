<?php

declare(strict_types=1);

/** Packages that the tests do not use. */
const MISSING = [
    'bacon/bacon-qr-code', 'christian-riesen/base32', 'enshrined/svg-sanitize', 'lolli42/finediff', 'symfony/rate-limiter',
    'typo3/class-alias-loader', 'typo3/cms-cli', 'typo3/cms-composer-installers', 'typo3/html-sanitizer', 'typo3fluid/fluid',
];

/**
 * Install a source checkout of typo3/cms-core with the packages that its Redis backends need, and PHPUnit.
 *
 * @return array{string, string} the folder with `vendor`, and the version
 */
function install(string $core, string $packages): array
{
    preg_match("/VERSION = '([\d.]+)/", (string) file_get_contents("{$core}/Classes/Information/Typo3Version.php"), $found);
    $version = $found[1];
    $folder = sys_get_temp_dir() . '/redis-ha-core-' . md5($core);
    @mkdir($folder);
    $project = [
        'repositories' => [
            ['type' => 'path', 'url' => $core, 'options' => ['versions' => ['typo3/cms-core' => $version]]],
            ...($packages === '' ? [] : [['type' => 'artifact', 'url' => $packages], ['packagist.org' => false]]),
        ],
        'replace' => array_fill_keys(MISSING, '*'),
        'require' => ['typo3/cms-core' => '*', 'phpunit/phpunit' => $version < '13' ? '^10.5' : '^11.5'],
        'config' => ['allow-plugins' => false, 'audit' => ['block-insecure' => false]], // 12.4 has advisories
        'minimum-stability' => 'dev',
    ];
    file_put_contents("{$folder}/composer.json", json_encode($project, JSON_PRETTY_PRINT));
    exec('composer update --no-interaction --working-dir ' . escapeshellarg($folder) . ' 2>&1', $output, $status);
    if ($status !== 0) {
        fwrite(STDERR, "Composer cannot install the packages:\n" . implode("\n", $output) . "\n");
        exit(2);
    }

    return [$folder, $version];
}

<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\System;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Core\Environment;
use TYPO3\CMS\Core\Utility\ExtensionManagementUtility;

/** The state of all that a site has in Redis, for the backend and the command line. */
final class Site
{
    /** The frontend that the settings of `redis-ha typo3.settings` give to each cache that they name. */
    private const PRINTED_FRONTEND = 'RedisAwareFrontend';

    /**
     * @param list<Part> $parts
     * @param list<string> $unregistered the caches that only `Setup::apply()` seems to know
     * @param list<Line> $traces what other processes have noted
     */
    public function __construct(
        private readonly array $parts,
        private readonly array $unregistered = [],
        private readonly array $traces = [],
    ) {
    }

    public static function present(): self
    {
        $traces = [
            ...LocalSettings::lines(Environment::getConfigPath() . '/system'),
            ...OtherSites::present()->lines(),
            ...(new WebServers())->lines(Setup::places()),
            ...Fallbacks::lines(Environment::getVarPath()),
        ];

        return new self(Part::all(), array_values(array_filter(Setup::newCaches(), self::isUnregistered(...))), $traces);
    }

    /** @return list<Line> */
    public function lines(): array
    {
        $sets = [];
        foreach ($this->parts as $part) {
            $sets[$part->client->settings->id() . $part->client->settings->login->user][] = $part;
        }
        $lines = $sets === [] ? (new Overview(Clients::site()))->lines() : [];
        foreach ($sets as $parts) {
            $lines = [...$lines, ...(new Overview($parts[0]->client, $parts))->lines()];
        }

        return [...$lines, ...$this->keys(), ...$this->caches(), ...$this->traces, $this->apcu()];
    }

    /** @return list<Line> each prefix with its databases, for a comparison with other sites */
    private function keys(): array
    {
        $databases = [];
        foreach ($this->parts as $part) {
            $databases[$part->prefix === '' ? 'no prefix' : "prefix {$part->prefix}"][] = "{$part->name} {$part->database}";
        }

        return array_map(
            static fn (string $prefix): Line => new Line('Keys', $prefix, 'in databases: ' . implode(', ', $databases[$prefix])),
            array_keys($databases),
        );
    }

    /** @return list<Line> the caches that do not exist, or that have the same keys as another */
    private function caches(): array
    {
        $lines = [];
        $owners = [];
        foreach (array_filter($this->parts, static fn (Part $part): bool => $part->isCache()) as $part) {
            try {
                $owner = $owners["{$part->client->replication()->id} {$part->database} {$part->prefix}"] ??= $part->name;
                $isUnknown = in_array($part->name, $this->unregistered, true) && !$this->hasEntries($part);
            } catch (Unavailable | CommandFailed) {
                continue; // The line of its master or database has the cause.
            }
            if ($owner !== $part->name) {
                $lines[] = new Line("Cache {$part->name}", "has the keys of `{$owner}`", 'give it a database of its own', false);
            }
            if ($isUnknown) {
                $lines[] = new Line("Cache {$part->name}", 'no cache has this name', 'correct it in `databases`', false);
            }
        }

        return $lines;
    }

    private function hasEntries(Part $part): bool
    {
        foreach ($part->client->keys($part->prefix, $part->database) as $keys) {
            if (preg_grep('/identData:/', $keys) !== []) {
                return true;
            }
        }

        return false;
    }

    private function apcu(): Line
    {
        // On the command line it is usually off, whatever the web server has.
        $isOn = function_exists('apcu_enabled') && (PHP_SAPI === 'cli' ? (bool) System::setting('apc.enabled') : apcu_enabled());
        $remark = 'each request waits for a server that hangs, and generates its page: enable the PHP extension apcu';

        return $isOn ? new Line('APCu', 'on') : new Line('APCu', 'off', $remark, false);
    }

    /** Return true if a cache has only the settings that move it to Redis. */
    private static function isUnregistered(string $cache): bool
    {
        /** @var array{SYS: array{caching: array{cacheConfigurations: array<string, array<string, mixed>>}}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'];
        $others = array_diff_key($variables['SYS']['caching']['cacheConfigurations'][$cache] ?? [], ['backend' => 0, 'options' => 0]);

        return in_array($others, [[], ['frontend' => self::PRINTED_FRONTEND]], true) && !self::isInExtension($cache);
    }

    /** Return true if an extension registers a cache. With `??= []` that leaves no trace in the settings. */
    private static function isInExtension(string $cache): bool
    {
        $pattern = '/cacheConfigurations.\]\s*\[\s*[\'"]' . preg_quote($cache, '/') . '[\'"]/';
        foreach (array_filter(ExtensionManagementUtility::getLoadedExtensionListArray(), is_string(...)) as $extension) {
            $file = ExtensionManagementUtility::extPath($extension, 'ext_localconf.php');
            if (is_file($file) && preg_match($pattern, (string) file_get_contents($file)) === 1) {
                return true;
            }
        }

        return false;
    }
}

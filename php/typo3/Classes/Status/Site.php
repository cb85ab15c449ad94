<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Utility\ExtensionManagementUtility;

/**
 * The state of all that a site has in Redis, for the backend and the command line.
 *
 * @phpstan-type Entry array{backend?: string, options?: array<mixed>}
 */
final class Site
{
    /**
     * @param list<Part> $parts
     * @param list<string> $unregistered the caches that only `Setup::apply()` seems to know
     * @param list<Line> $webServers
     */
    public function __construct(
        private readonly array $parts,
        private readonly array $unregistered = [],
        private readonly array $webServers = [],
    ) {
    }

    public static function present(): self
    {
        /** @var array{SYS: array{caching: array{cacheConfigurations: array<string, Entry>}, session: array<string, Entry>}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'];
        $caches = $variables['SYS']['caching']['cacheConfigurations'];
        $parts = Setup::lockDatabase() === null ? [] : [new Part(Part::LOCKS, ['database' => Setup::lockDatabase()])];
        foreach (array_unique($variables['SYS']['session'], SORT_REGULAR) as $entry) {
            if (is_a($entry['backend'] ?? '', RedisSentinelSessions::class, true)) {
                $parts[] = new Part(Part::SESSIONS, $entry['options'] ?? []);
            }
        }
        foreach ($caches as $name => $entry) {
            if (is_a($entry['backend'] ?? '', RedisSentinelBackend::class, true)) {
                $parts[] = new Part($name, $entry['options'] ?? []);
            }
        }
        $isUnregistered = static fn (string $name): bool => count($caches[$name] ?? []) <= 2 && !self::isInExtension($name);
        $unregistered = array_values(array_filter(Setup::newCaches(), $isUnregistered));

        return new self($parts, $unregistered, (new WebServers())->lines(Setup::places()));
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

        return [...$lines, ...$this->caches(), ...$this->webServers, $this->apcu()];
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
        $isOn = function_exists('apcu_enabled') && (PHP_SAPI === 'cli' ? (bool) ini_get('apc.enabled') : apcu_enabled());
        $remark = 'each request waits for a server that hangs, and generates its page: enable the PHP extension apcu';

        return $isOn ? new Line('APCu', 'on') : new Line('APCu', 'off', $remark, false);
    }

    /** Say whether an extension registers a cache. With `??= []` that leaves no trace in the settings. */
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

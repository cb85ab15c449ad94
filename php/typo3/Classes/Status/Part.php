<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\Client;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use RedisHa\Typo3Sentinel\Setup;

/**
 * A cache, the sessions or the locks, with their place in Redis.
 *
 * @phpstan-type Entry array{backend?: string, options?: array<mixed>}
 */
final class Part
{
    public const SESSIONS = 'sessions';
    public const LOCKS = 'locks';

    public readonly Client $client;
    public readonly int $database;
    public readonly string $prefix;

    /** @param array<mixed> $options the options of its backend */
    public function __construct(public readonly string $name, array $options)
    {
        $this->client = Clients::fromOptions($options, $name);
        $this->database = is_int($options['database'] ?? null) ? $options['database'] : 0;
        $this->prefix = is_string($options['keyPrefix'] ?? null) ? $options['keyPrefix'] : '';
    }

    /** @return list<self> all that the site has in Redis through this extension */
    public static function all(): array
    {
        /** @var array{SYS: array{caching: array{cacheConfigurations: array<string, Entry>}, session: array<string, Entry>}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'];
        $parts = Setup::lockDatabase() === null ? [] : [new self(self::LOCKS, ['database' => Setup::lockDatabase(), 'keyPrefix' => Setup::locks()->site])];
        foreach (array_unique($variables['SYS']['session'], SORT_REGULAR) as $entry) {
            if (is_a($entry['backend'] ?? '', RedisSentinelSessions::class, true)) {
                $parts[] = new self(self::SESSIONS, $entry['options'] ?? []);
            }
        }
        foreach ($variables['SYS']['caching']['cacheConfigurations'] as $name => $entry) {
            if (is_a($entry['backend'] ?? '', RedisSentinelBackend::class, true)) {
                $parts[] = new self($name, $entry['options'] ?? []);
            }
        }

        return $parts;
    }

    public function isCache(): bool
    {
        return $this->name !== self::SESSIONS && $this->name !== self::LOCKS;
    }
}

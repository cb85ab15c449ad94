<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\Client;
use RedisHa\Typo3Sentinel\Clients;

/** A cache, the sessions or the locks, with their place in Redis. */
final class Part
{
    public const SESSIONS = 'sessions';
    public const LOCKS = 'locks';

    public readonly Client $client;
    public readonly int $database;
    public readonly string $prefix;

    /** @param array<mixed> $options those of its backend */
    public function __construct(public readonly string $name, array $options)
    {
        $this->client = Clients::fromOptions($options, $name);
        $this->database = is_int($options['database'] ?? null) ? $options['database'] : 0;
        $this->prefix = is_string($options['keyPrefix'] ?? null) ? $options['keyPrefix'] : '';
    }

    public function isCache(): bool
    {
        return $this->name !== self::SESSIONS && $this->name !== self::LOCKS;
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Tests\model;

use Closure;
use Fiber;
use Generator;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\Settings;

/** A client that lets the others have a turn after each round trip. Its scripts and requests read a simulated clock. */
final class SteppingClient
{
    private const EPOCH_S = 1_800_000_000;
    /** What scripts get in place of TIME. */
    public const TIME = '{' . self::EPOCH_S . ", 1000 * redis.call('GET', 'clock')}";

    public static int $clockMs = 0;
    public readonly Settings $settings;

    public function __construct(private readonly Client $client)
    {
        $this->settings = $client->settings;
    }

    public static function now(): float
    {
        return self::EPOCH_S + self::$clockMs / 1000;
    }

    public function run(array|Closure $commands, int $database = 0, float $blockS = 0.0): array
    {
        $commands = is_array($commands) ? $commands : $commands($this->replication());
        $replies = $this->client->run([['SET', 'clock', self::$clockMs], ...$commands], $database, blockS: $blockS);
        self::$clockMs++;
        if (Fiber::getCurrent() !== null) {
            Fiber::suspend();
        }

        return array_slice($replies, 1);
    }

    /** Like SCAN, but in small steps and in the same order on each server. */
    public function keys(string $prefix): Generator
    {
        foreach (range(0, 3) as $part) {
            [$keys] = $this->run([['KEYS', "{$prefix}*"]]);
            sort($keys);
            yield array_filter($keys, static fn (string $key): bool => crc32($key) % 4 === $part);
        }
    }

    public function replication(): Replication
    {
        return $this->client->replication();
    }
}

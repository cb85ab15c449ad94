<?php

declare(strict_types=1);

namespace RedisHa\Page;

/** The last changes of master that requests or the proxy on this node have noticed. APCu keeps them until PHP stops. */
final class MasterChanges
{
    private const KEY = 'redis-ha:page:changes';
    private const LOCK = 'redis-ha:page:changes:lock';
    private const LIMIT = 8;
    private const TOLERANCE_S = 2; // the proxy counts whole seconds
    private const EMPTY = ['master' => null, 'since' => null, 'seen' => 0.0, 'list' => []];

    /** @return list<array{at: float, from: string, to: string}> the newest first */
    public static function all(): array
    {
        return self::load()['list'];
    }

    /**
     * Record the current master.
     *
     * @param float $time of the request to the master
     * @param ?float $since when the node became master; null if unknown
     * @param array<string, float> $former until when the proxy had other masters, the newest first
     */
    public static function record(string $master, float $time, ?float $since, array $former = []): void
    {
        $isNew = static fn (array $record): bool => self::isChange($record, $master, $time, $former);
        if (!self::hasApcu() || !$isNew(self::load()) || !apcu_add(self::LOCK, 1, 1)) {
            return; // if the lock is taken, another request records the change
        }
        $record = self::load();
        if ($isNew($record)) {
            $changes = $record['list'];
            if (($from = self::missed($record, $former) ?? $record['master']) !== null) {
                $since ??= $time;
                array_unshift($changes, ['at' => $since, 'from' => $from, 'to' => $master]);
            }
            $changes = array_slice($changes, 0, self::LIMIT);
            apcu_store(self::KEY, ['master' => $master, 'since' => $since, 'seen' => $time, 'list' => $changes]);
        }
        apcu_delete(self::LOCK);
    }

    /** Return since when a node has been master; null if unknown. */
    public static function since(string $master): ?float
    {
        $record = self::load();

        return $record['master'] === $master ? $record['since'] : null;
    }

    private static function isChange(array $record, string $master, float $time, array $former): bool
    {
        return ($record['master'] !== $master || self::missed($record, $former) !== null) && $record['seen'] < $time;
    }

    /** Return the last node that lost the clients after the last recorded change. */
    private static function missed(array $record, array $former): ?string
    {
        $node = array_key_first($former);

        return $node !== null && $former[$node] > $record['seen'] + self::TOLERANCE_S ? (string) $node : null;
    }

    private static function load(): array
    {
        $record = self::hasApcu() ? apcu_fetch(self::KEY) : false;

        return is_array($record) ? $record : self::EMPTY;
    }

    private static function hasApcu(): bool
    {
        return function_exists('apcu_enabled') && apcu_enabled();
    }
}

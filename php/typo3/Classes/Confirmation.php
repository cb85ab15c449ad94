<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel;

use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Unavailable;

/** How many replicas confirm a session or a lock: as many as the master requires for each write. */
final class Confirmation
{
    private const SETTING = 'min-replicas-to-write';
    private const MEMORY_S = 60;

    /**
     * @param int|null $required the master's setting, if the site knows it
     * @throws Unavailable there is no master
     */
    public static function replicas(Client $client, ?int $required = null): int
    {
        if ($required !== null) {
            $client->run([], waitS: $client->deadline);

            // The master counts good replicas only if it requires some.
            return $client->replication()->goodReplicas === null ? 0 : max(1, $required);
        }
        $memory = new Memory("redis-sentinel {$client->settings->id()} ");
        $known = $memory->get(self::SETTING);
        if (is_int($known)) {
            return $known;
        }
        try {
            [$reply] = $client->run([['CONFIG', 'GET', self::SETTING]], waitS: $client->deadline);
            $count = is_array($reply) && is_numeric($reply[1] ?? null) ? (int) $reply[1] : 0;
        } catch (Unavailable | CommandFailed $failure) {
            if ($failure instanceof Unavailable && $failure->isPassing) {
                throw $failure;
            }
            $count = self::replicas($client, 1); // This user may not read settings.
        }
        $memory->set(self::SETTING, $count, self::MEMORY_S);

        return $count;
    }
}

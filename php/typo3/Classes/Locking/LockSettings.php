<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Locking;

use InvalidArgumentException;

/** The arguments of `Setup::apply()` that concern locks. */
final class LockSettings
{
    /**
     * @param int|null $database null if the locks are not in Redis
     * @param string $site keeps the locks apart from those of other sites with the same `encryptionKey`
     * @param int|null $minReplicas the master's `min-replicas-to-write`, if the site knows it
     * @throws InvalidArgumentException a value is wrong
     */
    public function __construct(
        public readonly ?int $database = null,
        public readonly bool $hasOneWebServer = false,
        public readonly int $lifetimeS = 30,
        public readonly int $priority = 95,
        public readonly string $site = '',
        public readonly ?int $minReplicas = null,
    ) {
        if ($lifetimeS < 1) {
            throw new InvalidArgumentException('`lockLifetimeS` must be 1 or more');
        }
        if ($priority < 0 || $priority > 100) {
            throw new InvalidArgumentException('`lockPriority` must be between 0 and 100');
        }
    }
}

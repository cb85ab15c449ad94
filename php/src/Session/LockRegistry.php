<?php

declare(strict_types=1);

namespace RedisHa\Session;

/**
 * The sessions that the requests of this PHP-FPM are using, in APCu.
 *
 * A request claims a session here before it locks it in Redis, and keeps the claim until its write is confirmed. So
 * parallel requests stay in order even if a failover loses the lock. Without APCu, every claim succeeds.
 */
final class LockRegistry
{
    private const PREFIX = 'redis-ha:lock:';
    private const POOL = 'redis-ha:pool';

    private readonly bool $hasApcu;
    /** The process ID; a negative random number if that does not identify this request. */
    private readonly int $claimant;

    public function __construct(private readonly int $lifetime)
    {
        $this->hasApcu = self::hasApcu();
        $this->claimant = (PHP_ZTS ? null : Process::id()) ?? -random_int(1, PHP_INT_MAX);
    }

    /** Return a new token for a lock: HOST:NAMESPACE:PID:POOL:RANDOM. */
    public static function createToken(): string
    {
        return Process::current() . ':' . self::pool() . ':' . bin2hex(random_bytes(8));
    }

    /** Claim a session. Return false if another running request has it. */
    public function claim(string $id): bool
    {
        if (!$this->hasApcu) {
            return true;
        }
        $key = self::key($id);
        $holder = $this->holder($key) ?? $this->holder($key); // The first one may have ended just now.

        return $holder === null
            || $holder === $this->claimant
            || ($holder > 0 && !Process::isRunning($holder) && apcu_cas($key, $holder, $this->claimant));
    }

    /** Let a claim last as long as the lock that this request has just got. */
    public function renew(string $id): void
    {
        if ($this->hasApcu) {
            apcu_store(self::key($id), $this->claimant, $this->lifetime);
        }
    }

    public function release(string $id): void
    {
        $key = self::key($id);
        if ($this->hasApcu && apcu_fetch($key) === $this->claimant) {
            apcu_delete($key);
        }
    }

    /** Return whether the lock of a session that this request has claimed belongs to a request that has ended. */
    public function isAbandoned(string $token): bool
    {
        return ($this->hasApcu && str_contains($token, ':' . self::pool() . ':')) || Process::hasEnded($token);
    }

    /** Take a claim if it is free, and return who has it; null if that is unknown. */
    private function holder(string $key): ?int
    {
        $holder = apcu_add($key, $this->claimant, $this->lifetime) ? $this->claimant : apcu_fetch($key);

        return is_int($holder) ? $holder : null;
    }

    /** Return a random name for this APCu. It changes whenever the claims are lost, as in a restart. */
    private static function pool(): string
    {
        return self::hasApcu() ? apcu_fetch(self::POOL) ?: self::namePool() : '';
    }

    private static function namePool(): string
    {
        $name = bin2hex(random_bytes(8));
        apcu_add(self::POOL, $name);

        return apcu_fetch(self::POOL) ?: $name;
    }

    /** Other sites on a shared host can read APCu, so they must not find a session ID there. */
    private static function key(string $id): string
    {
        return self::PREFIX . sha1($id);
    }

    private static function hasApcu(): bool
    {
        return function_exists('apcu_enabled') && apcu_enabled();
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Cache;

/** The request that uses a cache. What it stores may be older than flushes of other requests since its start. */
final class Request
{
    /** 16 digits that distinguish its flushes from those of others. */
    public readonly string $id;

    /** @param bool $isWeb false on the command line, where a process may run for days */
    public function __construct(private readonly float $start, private readonly bool $isWeb)
    {
        $this->id = sprintf('%016.0F', $start * 1e6);
    }

    public static function present(): self
    {
        $start = $_SERVER['REQUEST_TIME_FLOAT'] ?? null;

        return new self(is_float($start) ? $start : microtime(true), PHP_SAPI !== 'cli');
    }

    /** Return the time since the start; 0 on the command line. */
    public function ageMs(): string
    {
        return $this->isWeb ? sprintf('%.3F', 1000 * (microtime(true) - $this->start)) : '0';
    }
}

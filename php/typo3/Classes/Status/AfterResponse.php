<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use Closure;

/** Work that no visitor waits for. PHP calls destructors after all shutdown functions, and not after a fatal error. */
final class AfterResponse
{
    /** @var list<self> */
    private static array $pending = [];

    private function __construct(private readonly Closure $work)
    {
    }

    public function __destruct()
    {
        if (function_exists('fastcgi_finish_request')) {
            fastcgi_finish_request();
        }
        ($this->work)();
    }

    public static function run(Closure $work): void
    {
        self::$pending = [...self::$pending, new self($work)];
    }
}

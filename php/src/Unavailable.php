<?php

declare(strict_types=1);

namespace RedisHa;

use RuntimeException;

/** Redis did not execute a command. The message gives the reason, without any password. */
final class Unavailable extends RuntimeException
{
    /**
     * @param ?float $retryAfter seconds until a retry may succeed; null: a retry does not help
     * @param bool $isRejected a new connection ended without any reply. The proxy does this when it expects no master
     * @param bool $isLockConflict Redis works, but another request has or had the session's lock
     */
    public function __construct(
        string $message,
        public readonly ?float $retryAfter = null,
        public readonly bool $isRejected = false,
        public readonly bool $isLockConflict = false,
    ) {
        parent::__construct($message);
    }
}

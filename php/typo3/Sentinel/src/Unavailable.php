<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use RuntimeException;

/** Redis did not do what it was asked. */
final class Unavailable extends RuntimeException
{
    /**
     * @param bool $isPassing another try may work, maybe on another server
     * @param bool $isMaybeDone the server may have run the commands
     * @param bool $isSilent the server did not answer in time
     */
    public function __construct(
        string $message,
        public readonly bool $isPassing = true,
        public readonly bool $isMaybeDone = false,
        public readonly bool $isSilent = false,
    ) {
        parent::__construct($message);
    }
}

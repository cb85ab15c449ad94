<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use RuntimeException;

/** Redis did not do what it was asked. */
final class Unavailable extends RuntimeException
{
    /** The server answers, but rejects the command until an operator or a failover changes something. */
    public readonly bool $isRefusal;

    /**
     * @param bool $isPassing another try may work, maybe on another server
     * @param bool $isMaybeDone the server may have run the commands
     * @param bool $isSilent the server did not answer in time
     * @param bool $hasWrongRole the server answers, but is a replica, or a master without its replicas
     * @param bool $isFull the server has turned a new connection away. Those that are open may still work
     */
    public function __construct(
        string $message,
        public readonly bool $isPassing = true,
        public readonly bool $isMaybeDone = false,
        public readonly bool $isSilent = false,
        bool $isRefusal = false,
        public readonly bool $hasWrongRole = false,
        public readonly bool $isFull = false,
    ) {
        $this->isRefusal = $isRefusal || !$isPassing;
        parent::__construct($message);
    }
}

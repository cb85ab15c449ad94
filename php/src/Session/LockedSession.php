<?php

declare(strict_types=1);

namespace RedisHa\Session;

/** A session that this request has locked, with the data that it has read. */
final class LockedSession
{
    /** SHA-1 of the data, as Redis computes it; empty for a new session. */
    public readonly string $digest;

    /**
     * @param string|false $data false if there is no such session
     * @param bool $hasEnded it existed, but another request has destroyed it or given it a new ID
     */
    public function __construct(
        public readonly string $id,
        public readonly string $token,
        public readonly string|false $data,
        public readonly bool $hasEnded = false,
    ) {
        $this->digest = $data === false ? '' : sha1($data);
    }
}

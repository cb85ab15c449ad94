<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Session;

use TYPO3\CMS\Core\Session\UserSessionManager;

/** Tells the backend which IDs TYPO3 has just generated, so that a visitor without a session needs no Redis. */
class NewIdReporter extends UserSessionManager
{
    protected function createSessionId(): string
    {
        $sessionId = parent::createSessionId();
        if ($this->sessionBackend instanceof RedisSentinelSessions) {
            $this->sessionBackend->noteNewId($sessionId);
        }

        return $sessionId;
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Session;

use TYPO3\CMS\Core\Authentication\AbstractUserAuthentication;
use TYPO3\CMS\Core\Session\Backend\SessionBackendInterface;
use TYPO3\CMS\Core\Session\SessionManager;

/** Ends the sessions of a user in little memory. TYPO3's own manager loads the sessions of all users for that. */
class FrugalSessionManager extends SessionManager
{
    public function invalidateAllSessionsByUserId(
        SessionBackendInterface $backend,
        int $userId,
        ?AbstractUserAuthentication $userAuthentication = null,
    ): void {
        $narrowed = $backend instanceof RedisSentinelSessions ? $backend->ofUser($userId) : $backend;
        parent::invalidateAllSessionsByUserId($narrowed, $userId, $userAuthentication);
    }
}

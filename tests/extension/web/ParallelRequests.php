<?php

declare(strict_types=1);

namespace RedisHa\Tests\web;

use Closure;
use Fiber;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use TYPO3\CMS\Core\Authentication\IpLocker;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotCreatedException;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotFoundException;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotUpdatedException;
use TYPO3\CMS\Core\Session\UserSession;
use TYPO3\CMS\Core\Session\UserSessionManager;
use TYPO3\CMS\Core\Utility\GeneralUtility;
use TYPO3\CMS\Frontend\Authentication\FrontendUserAuthentication;

/** One request logs in, logs out or switches the user, while four others save data. A seed decides their order. */
final class ParallelRequests
{
    private const USER = 7;
    private const OTHER_USER = 8;

    private string $id;
    private string $newId;

    /** @return array{old: int, new: int, backuserid: mixed} the users of the old and the new cookie in the end */
    public function run(string $action, int $seed): array
    {
        $this->id = $this->newId = bin2hex(random_bytes(16));
        $record = ['ses_userid' => $action === 'logIn' ? 0 : self::USER, 'ses_iplock' => '[DISABLED]', 'ses_data' => ''];
        self::backend()->set($this->id, $record);
        $requests = [new Fiber($this->{$action}(...)), ...array_map(fn (): Fiber => new Fiber($this->save(...)), range(1, 4))];
        mt_srand($seed);
        while ($requests !== []) {
            $request = $requests[$number = array_rand($requests)];
            $request->isStarted() ? $request->resume() : $request->start();
            if ($request->isTerminated()) {
                unset($requests[$number]);
            }
        }
        [$old, $new] = array_map(static fn (string $id): ?UserSession => self::find(self::backend(), $id), [$this->id, $this->newId]);

        return ['old' => (int) $old?->getUserId(), 'new' => (int) $new?->getUserId(), 'backuserid' => $new?->get('backuserid')];
    }

    private function logIn(): void
    {
        $this->user(self::backend())->createUserSession(['uid' => self::USER]);
    }

    private function logOut(): void
    {
        $this->user(self::backend())->logoff();
    }

    /** These are the steps of TYPO3's SwitchUserController. */
    private function switchUser(): void
    {
        $user = $this->user($backend = self::backend());
        $user->getSession()->set('backuserid', self::USER);
        $backend->update($this->id, ['ses_userid' => self::OTHER_USER] + $user->getSession()->toArray());
        $user->enforceNewSessionId();
        $this->newId = $user->getSession()->getIdentifier();
    }

    private function save(): void
    {
        try {
            $user = $this->user(self::backend());
            $user?->setAndSaveSessionData('first', mt_rand());
            $user?->setAndSaveSessionData('second', mt_rand());
        } catch (SessionNotCreatedException | SessionNotUpdatedException) {
            // TYPO3 demands these of every backend, if the session has just begun or ended.
        }
    }

    /** Return null if the session has ended: such a request gets a new ID. */
    private function user(RedisSentinelSessions $backend): ?FrontendUserAuthentication
    {
        $session = self::find($backend, $this->id);
        $user = GeneralUtility::makeInstance(FrontendUserAuthentication::class);
        $user->initializeUserSessionManager(GeneralUtility::makeInstance(UserSessionManager::class, $backend, 3600, new IpLocker(0, 0), 'FE'));
        Closure::bind(fn () => $this->userSession = $session, $user, $user)();

        return $session === null ? null : $user;
    }

    private static function find(RedisSentinelSessions $backend, string $id): ?UserSession
    {
        try {
            return UserSession::createFromRecord($id, $backend->get($id));
        } catch (SessionNotFoundException) {
            return null;
        }
    }

    /** Return the backend of one request. Each of its calls begins with `hash()`, which lets another request go on. */
    private static function backend(): RedisSentinelSessions
    {
        $backend = new class () extends RedisSentinelSessions {
            public function hash(string $sessionId): string
            {
                Fiber::getCurrent() && Fiber::suspend();

                return parent::hash($sessionId);
            }
        };
        $backend->initialize('FE', $GLOBALS['TYPO3_CONF_VARS']['SYS']['session']['FE']['options']);

        return $backend;
    }
}

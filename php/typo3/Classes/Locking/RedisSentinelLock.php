<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Locking;

use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Deadline;
use RedisHa\Sentinel\System;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireException;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireWouldBlockException;
use TYPO3\CMS\Core\Locking\LockingStrategyInterface;
use TYPO3\CMS\Core\Locking\ResourceMutex;

/**
 * Locks for all web servers of a site.
 *
 * A strict lock exists only in Redis. The others are a file and a lock in Redis, and the file is enough while
 * Redis is away: locks that only spare work, and all locks of a site with one web server.
 */
final class RedisSentinelLock implements LockingStrategyInterface
{
    /** The scopes of ResourceMutex that spare TYPO3 from generating a page or an image twice. */
    private const SPARING_SCOPES = ['pages', 'TYPO3\CMS\Core\Resource\Service\ImageProcessingService'];
    /** Log files belong to one web server. */
    private const LOG_ROTATION = 'rotate-';
    /** Enough to release locks after a request has exhausted its memory. */
    private const RESERVE_BYTES = 262_144;
    private const FATAL = E_ERROR | E_PARSE | E_CORE_ERROR | E_COMPILE_ERROR | E_USER_ERROR;

    /** @var array<int, array{?Lease, ?LockFile}>|null the parts of the locks that this request holds */
    private static ?array $taken = null;

    private readonly string $subject;
    /** ResourceMutex guards the removal of lock files with one lock for all pages. Each page would wait for it. */
    private readonly bool $isGuard;
    /** Null if the lock is strict. */
    private readonly ?LockFile $file;
    private ?Lease $lease = null;
    private bool $isTaken = false;
    /** The process that last asked for the lock. A forked one does not have it. */
    private int|false $process = false;

    /** @param string $subject */
    public function __construct($subject)
    {
        $this->subject = (string) $subject;
        $scope = self::mutexScope();
        $sparesWork = in_array($scope ?? $this->subject, self::SPARING_SCOPES, true);
        $this->isGuard = $sparesWork && $scope === $this->subject;
        $isFileEnough = $sparesWork || Setup::hasOneWebServer() || str_starts_with($this->subject, self::LOG_ROTATION);
        $this->file = $isFileEnough ? new LockFile($this->subject) : null;
    }

    public function __destruct()
    {
        $this->release();
    }

    public static function getCapabilities(): int
    {
        return self::LOCK_CAPABILITY_EXCLUSIVE | self::LOCK_CAPABILITY_NOBLOCK;
    }

    public static function getPriority(): int
    {
        return Setup::locks()->priority;
    }

    public function acquire($mode = self::LOCK_CAPABILITY_EXCLUSIVE): bool
    {
        if ($this->isGuard || $this->isAcquired()) {
            return $this->isTaken = true;
        }
        if ($this->isTaken || $this->process !== System::processId()) {
            $this->release(); // It was lost or inherited.
        }
        $this->process = System::processId();
        if ($this->file?->acquire($mode | self::LOCK_CAPABILITY_EXCLUSIVE) === false) {
            return false;
        }
        try {
            $this->takeLease(mayWait: !($mode & self::LOCK_CAPABILITY_NOBLOCK));
        } catch (LockAcquireWouldBlockException $busy) {
            $this->file?->release();
            throw $busy;
        } catch (Unavailable | CommandFailed $failure) {
            $this->lease = null;
            if ($this->file === null) {
                $message = "Locks are not available: {$failure->getMessage()}. With one web server, set `oneWebServer`.";
                throw new LockAcquireException($message, 1766577604);
            }
        }
        $this->releaseAtEnd();

        return $this->isTaken = true;
    }

    public function release(): bool
    {
        $isReleased = true;
        if ($this->isTaken && $this->lease !== null) {
            $isReleased = $this->lease->release($this->waitS());
        }
        unset(self::$taken[spl_object_id($this)]);
        $this->lease = null;
        $this->isTaken = false;

        return $this->file?->release() ?? $isReleased;
    }

    public function destroy(): void
    {
        $this->release();
        if ($this->process === false || $this->process === System::processId()) {
            $this->file?->destroy();
        }
    }

    /** Ask Redis whether this process still has the lock. If so, its lifetime begins again. */
    public function isAcquired(): bool
    {
        if (!$this->isGuard && $this->process !== System::processId()) {
            return false;
        }
        try {
            return $this->isTaken && ($this->lease?->renew($this->waitS()) ?? true);
        } catch (Unavailable | CommandFailed) {
            return $this->file !== null;
        }
    }

    private function takeLease(bool $mayWait): void
    {
        $settings = Setup::locks();
        $isStrict = $this->file === null;
        // A caller that asks again and again keeps its connection.
        $lease = $this->lease ??= new Lease(
            Clients::fromOptions([], 'locks'),
            (int) $settings->database,
            Setup::encryptionKey() . " {$this->subject}",
            $settings->lifetimeS,
            $isStrict,
            $settings->site,
            $settings->minReplicas,
        );
        while (!$lease->take($this->waitS())) {
            if (!$mayWait) {
                throw new LockAcquireWouldBlockException('Another process has the lock.', 1766577602);
            }
            $lease->wait();
        }
        if (!$isStrict && !$lease->isWatched()) {
            $lease->release(); // Only the file ends with a process that is killed.
            $this->lease = null;
        }
    }

    private function waitS(): float|Deadline
    {
        return $this->file === null ? Clients::fromOptions([], 'locks')->deadline : 0.0;
    }

    private function releaseAtEnd(): void
    {
        if (self::$taken === null) {
            $reserve = str_repeat(' ', self::RESERVE_BYTES);
            register_shutdown_function(static function () use (&$reserve): void {
                $reserve = '';
                $isFatal = ((error_get_last()['type'] ?? 0) & self::FATAL) !== 0;
                // Once more, to run after the functions that still rely on a lock.
                register_shutdown_function(self::releaseLeftovers(...), $isFatal);
            });
        }
        self::$taken[spl_object_id($this)] = [$this->lease, $this->file];
    }

    /** PHP calls no destructors after a fatal error, and a background program may keep the connection open. */
    private static function releaseLeftovers(bool $isFatal): void
    {
        foreach (self::$taken ?? [] as [$lease, $file]) {
            if ($isFatal || $lease?->isWatched() === false) {
                $lease?->release();
                $file?->release();
            }
        }
    }

    /** Return the scope for which ResourceMutex creates this lock. LockFactory does not pass it on. */
    private static function mutexScope(): ?string
    {
        foreach (function_exists('debug_backtrace') ? debug_backtrace(0, 5) : [] as $call) {
            if (($call['class'] ?? '') === ResourceMutex::class && is_string($call['args'][0] ?? null)) {
                return $call['args'][0];
            }
        }

        return null;
    }
}

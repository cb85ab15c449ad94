<?php

declare(strict_types=1);

namespace RedisHa\Session;

use RedisHa\Connection;
use RedisHa\Unavailable;
use SessionHandlerInterface;
use SessionIdInterface;
use SessionUpdateTimestampHandlerInterface;

/**
 * Keeps PHP sessions in Redis. See docs/web.md.
 *
 * If a session cannot be read, written, confirmed or destroyed, the request ends with 503 and the cookie stays
 * valid. The visitor never gets an empty session instead. Reading locks the session, writing releases the lock.
 *
 * If a parallel request ends a session that this one has seen, this one continues with an empty session. It saves
 * nothing and sends no cookie, which would replace the one from a login.
 */
final class Handler implements SessionHandlerInterface, SessionIdInterface, SessionUpdateTimestampHandlerInterface
{
    private const ID_FORMAT = '/^[a-zA-Z0-9,-]{1,256}$/D';
    private const ID_CHARACTERS = '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ,-';
    /** About 68 years. Much larger values overflow in milliseconds. */
    private const LONGEST_LIFETIME_S = 2 ** 31 - 1;

    private ?Store $store = null;
    private ?Connection $connection = null;
    private ?LockedSession $session = null;
    private ?Unavailable $failure = null;
    /** The last session that this request has found, unless it has destroyed it since. */
    private ?string $seenId = null;
    private int $lifetimeMs = 0;
    private bool $isUnread = false;
    private bool $hasFailed = false;
    private bool $hasDestroyed = false;
    private bool $writesAtShutdown = false;

    /** @param bool $throws throw exceptions instead of ending the request with 503 */
    public function __construct(private readonly bool $throws = PHP_SAPI === 'cli')
    {
    }

    /** Use this handler for the sessions of this request. The application can still set another one. */
    public static function install(bool $throws = PHP_SAPI === 'cli'): void
    {
        if (session_status() === PHP_SESSION_NONE) {
            session_set_save_handler(new self($throws), false);
        }
    }

    public function open(string $path, string $name): bool
    {
        $this->failure = null;
        if (!$this->writesAtShutdown) {
            $this->writesAtShutdown = true;
            // Registered twice, it runs after the shutdown functions of the application. It still can send 503.
            register_shutdown_function(
                static fn () => register_shutdown_function(static fn () => session_write_close()),
            );
        }

        return true;
    }

    /** Return a new ID in PHP's format. session_create_id() would call this handler again while a session is open. */
    public function create_sid(): string
    {
        $length = (int) ini_get('session.sid_length') ?: 32;
        $choices = 1 << ((int) ini_get('session.sid_bits_per_character') ?: 4);
        $character = static fn (string $byte): string => self::ID_CHARACTERS[ord($byte) % $choices];

        return implode('', array_map($character, str_split(random_bytes($length))));
    }

    /** Return whether a session exists. If Redis is unavailable this is true: otherwise PHP would set a new cookie. */
    public function validateId(string $id): bool
    {
        if (!preg_match(self::ID_FORMAT, $id)) {
            return false;
        }
        if ($this->session !== null && $this->session->id !== $id) {
            return $this->isIdInUse($id); // from session_create_id(), while a session is open
        }
        try {
            $session = $this->lock($id);

            return $session->data !== false || $session->hasEnded;
        } catch (Unavailable $failure) {
            $this->failure = $failure; // read() reports it

            return true;
        }
    }

    public function read(string $id): string
    {
        try {
            $session = $this->isUnread && $this->session?->id === $id ? $this->session : $this->lock($id);
            $this->isUnread = false;
            if ($session->hasEnded) {
                ErrorPage::dropSessionCookie(); // Each further session_start() sends the old ID again.
            }

            return (string) $session->data;
        } catch (Unavailable $failure) {
            $this->fail('read', $failure);
        }
    }

    public function write(string $id, string $data): bool
    {
        return $this->unlockWith('written', $id, function (LockedSession $session) use ($data): void {
            if ($session->hasEnded) {
                $this->store()->release($session, $this->lifetimeMs);
            } elseif ($session->data === $data) {
                $this->store()->touch($session, $this->lifetimeMs);
            } else {
                $this->store()->write($session, $data, $this->lifetimeMs);
            }
        });
    }

    public function updateTimestamp(string $id, string $data): bool
    {
        return $this->write($id, $data);
    }

    public function destroy(string $id): bool
    {
        return $this->unlockWith('destroyed', $id, function (LockedSession $session): void {
            $this->store()->destroy($session);
            $this->hasDestroyed = true;
            $this->seenId = null;
        });
    }

    public function close(): bool
    {
        $this->release(); // after `read_and_close` or session_abort()
        $this->connection?->close();

        return true;
    }

    public function gc(int $max_lifetime): int
    {
        return 0; // each request deletes expired sessions
    }

    public function __debugInfo(): array
    {
        return [];
    }

    /** Return whether another session has a new ID. If Redis is unavailable, assume not: the ID is random. */
    private function isIdInUse(string $id): bool
    {
        try {
            return $this->store()->exists($id);
        } catch (Unavailable) {
            return false;
        }
    }

    private function lock(string $id): LockedSession
    {
        if ($this->failure !== null) {
            throw $this->failure; // no second attempt: each may take seconds
        }
        if ($this->session?->id !== $id) {
            $this->release();
        }
        $this->lifetimeMs = self::readLifetimeMs(); // An error here leaves no lock behind.
        $token = $this->session->token ?? LockRegistry::createToken();
        $this->session = $this->store()->lock($id, $token, wasSeen: $id === $this->seenId);
        if ($this->session->data !== false || $this->session->hasEnded) {
            $this->seenId = $id;
        }
        $this->isUnread = true;

        return $this->session;
    }

    /** @param callable(LockedSession): void $action changes the session and releases its lock */
    private function unlockWith(string $result, string $id, callable $action): bool
    {
        if ($this->hasFailed) {
            return true; // PHP writes at the end of the request even if reading has failed
        }
        try {
            $action($this->session?->id === $id ? $this->session : $this->lock($id));
            $this->session = null;

            return true;
        } catch (Unavailable $failure) {
            $this->fail($result, $failure);
        }
    }

    /** Release the lock of a session that is not written, and extend the lifetime of the session. */
    private function release(): void
    {
        [$session, $this->session] = [$this->session, null];
        if ($session === null) {
            return;
        }
        if ($this->hasFailed) {
            $this->store()->abandon($session);

            return;
        }
        try {
            $this->store()->release($session, $this->lifetimeMs);
        } catch (Unavailable $failure) {
            $this->store()->abandon($session);
            ErrorPage::log('the lock of a session could not be released', $failure);
        }
    }

    private function fail(string $result, Unavailable $failure): never
    {
        $this->hasFailed = !$this->throws;
        if ($this->session !== null) {
            $this->store()->abandon($this->session);
            $this->session = null;
        }
        if ($this->throws) {
            throw $failure;
        }
        ErrorPage::log("a session could not be {$result}", $failure);
        if (!$this->hasDestroyed) { // Otherwise the old cookie leads to no session.
            ErrorPage::dropSessionCookie();
        }
        ErrorPage::send($failure);
    }

    private function store(): Store
    {
        if ($this->store === null) {
            $settings = Settings::read();
            $this->connection = new Connection($settings);
            $this->store = new Store($settings, $this->connection);
        }

        return $this->store;
    }

    private static function readLifetimeMs(): int
    {
        $setting = (string) ini_get('session.gc_maxlifetime');
        // PHP accepts a suffix here, as in `64k`. Version 8.1 has no function for that.
        $quantity = function_exists('ini_parse_quantity') ? @ini_parse_quantity($setting) : 0;

        return 1000 * min(max(1, (int) $setting, $quantity), self::LONGEST_LIFETIME_S);
    }
}

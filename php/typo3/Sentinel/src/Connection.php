<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use Closure;
use SensitiveParameter;

/** A connection to one server. It never reconnects by itself, because the new connection would not be logged in. */
final class Connection
{
    public const IS_SENTINEL = 'is a Sentinel: name it in `sentinels`, not in `server`';

    /** Replies of a server that is not ready, or not the master. It has not run the command. */
    private const PASSING = ['READONLY', 'NOREPLICAS', 'LOADING', 'MASTERDOWN', 'UNBLOCKED', 'CLUSTERDOWN', 'TRYAGAIN', 'BUSY'];
    private const WAIT_ON_REPLICA = 'ERR WAIT cannot be used';
    private const FULL = 'ERR max number of clients';

    private const ADVICE = [
        'WRONGPASS' => 'check user and password, and the port: Redis and Sentinel have separate logins',
        'NOAUTH' => 'it needs a password',
        'NOPERM' => 'give the user more rights: see ACL LOG',
        'OOM' => 'its memory is full: see maxmemory and maxmemory-policy',
        'MISCONF' => 'it cannot save to its disk: see its log',
        'BUSY' => 'a script runs for too long',
        'DENIED' => 'it runs in protected mode: give it a password',
    ];

    /** What an unknown command shows about the kind of server. */
    private const WRONG_SERVER = [
        "ERR unknown command 'SELECT'" => self::IS_SENTINEL,
        "ERR unknown command 'SENTINEL'" => 'is not a Sentinel: give `sentinels` the ports of the Sentinels',
    ];

    private const LONGEST_REPLY = 200;

    /** Commands that may share a round trip with SELECT: if that fails, they do no harm in the wrong database. */
    private const READS = ['GET', 'MGET', 'EXISTS', 'SMEMBERS', 'SCAN', 'INFO'];
    /** Commands that can leave a state in the connection, which no other request may inherit. */
    private const STATEFUL = '/^(AUTH|HELLO|RESET|CLIENT|MULTI|WATCH|MONITOR|SCRIPT|[PS]?(UN)?SUBSCRIBE|P?SYNC|REPLCONF)$/i';

    private readonly Socket $socket;
    private bool $isLoggedIn;
    /** Null until a persistent connection has selected one. */
    private ?int $database;
    private bool $isReusable;
    /** It stays true if a fatal error interrupts an exchange. Shutdown functions may then still use this object. */
    private bool $awaitsReplies = false;
    private bool $hasAnswered = false;
    /** It is a new TLS connection, and its first `run()` has not succeeded yet. */
    private bool $isInSetup;
    /** How many replies the last exchange has, and which database it selects. */
    private int $replyCount = 0;
    private ?int $nextDatabase = null;

    /**
     * @param array<string, mixed>|null $tls PHP's SSL context options; null without TLS
     * @param Slot|null $slot makes the connection persistent
     * @param bool $defersHandshake the caller runs `continueSetup()`
     * @throws Unavailable there is no connection
     */
    public function __construct(
        public readonly Address $address,
        private readonly Login $login,
        ?array $tls,
        float $connectTimeoutS,
        private readonly float $readTimeoutS,
        float $handshakeExtraS = Socket::HANDSHAKE_EXTRA_S,
        ?Slot $slot = null,
        bool $defersHandshake = false,
    ) {
        $isPlain = ($tls['optional'] ?? false) === true && $this->answersWithoutTls($connectTimeoutS);
        $this->socket = new Socket($address, $isPlain ? null : $tls, $connectTimeoutS, $handshakeExtraS, $slot, $defersHandshake);
        $this->isInSetup = $tls !== null && !$this->socket->isReused;
        $this->isLoggedIn = $this->socket->isReused || $login->password->isEmpty();
        $this->isReusable = $slot !== null;
        $this->database = $slot === null ? 0 : null;
    }

    /**
     * Return true if a server answers a PING on a new connection.
     *
     * @param array<string, mixed>|null $tls
     */
    public static function probe(Address $address, ?array $tls, float $timeoutS): bool
    {
        try {
            (new self($address, new Login('', new Secret('')), $tls, $timeoutS, $timeoutS, 0.0))->run([['PING']]);
        } catch (Unavailable | CommandFailed $failure) {
            return $failure instanceof CommandFailed || $failure->isRefusal || $failure->isFull; // NOAUTH is an answer too.
        }

        return true;
    }

    /**
     * Send commands in one round trip and return their replies; false stands for nil.
     *
     * @param list<list<int|float|string>> $commands
     * @param int|null $database null selects none, as for a Sentinel
     * @param float $blockS how long the commands may block by themselves
     * @param (Closure(): bool)|null $keepsWaiting asked when a reply is late; true waits a moment longer
     * @return list<mixed>
     * @throws Unavailable the server did not run them all
     * @throws CommandFailed a command is wrong
     */
    public function run(array $commands, ?int $database = 0, float $blockS = 0.0, ?Closure $keepsWaiting = null): array
    {
        $database ??= $this->database;
        $names = array_column($commands, 0);
        $this->isReusable = $this->isReusable && preg_grep(self::STATEFUL, $names) === [];
        if (!$this->isLoggedIn || ($database !== $this->database && array_diff($names, self::READS) !== [])) {
            // In a round trip of their own: if one of them fails, Redis still runs what follows it.
            $this->exchange($this->preparation($database), $database, 0.0, $keepsWaiting, mayChangeData: false);
            $this->isLoggedIn = true;
        }
        $select = $this->preparation($database);
        $replies = $this->exchange([...$select, ...$commands], $database, $blockS, $keepsWaiting, mayChangeData: $select === []);
        $this->isInSetup = false;
        if ($this->isReusable) {
            $this->socket->allowReuse();
        }

        return array_slice($replies, count($select));
    }

    /** Return true if its TLS handshake or its first replies are late, and `continueSetup()` can still get them. */
    public function canContinueSetup(): bool
    {
        return $this->isInSetup && !$this->socket->hasReadSinceWrite() && $this->socket->isOpen();
    }

    /**
     * Finish the TLS handshake, and skip the replies that were late.
     *
     * @param (Closure(): bool)|null $keepsWaiting
     * @throws Unavailable the server is still silent, or refuses the connection
     */
    public function continueSetup(?Closure $keepsWaiting): void
    {
        $this->socket->finishHandshake($keepsWaiting);
        if ($this->awaitsReplies) {
            $this->receive($keepsWaiting, mayChangeData: false);
        }
    }

    /** Return true if an earlier request has opened it, and it has not answered since. A firewall may have dropped it. */
    public function mayBeStale(): bool
    {
        return $this->socket->isReused && !$this->hasAnswered;
    }

    /** Return true if neither side has closed it, and no exchange is unfinished. That costs no round trip. */
    public function isOpen(): bool
    {
        return !$this->awaitsReplies && $this->socket->isOpen();
    }

    /** Keep it from the programs that this process starts, where PHP can do that. */
    public function closeOnExec(): void
    {
        $this->socket->closeOnExec();
    }

    /** Close it. Otherwise a late reply would be mistaken for the next command's. */
    public function close(): void
    {
        $this->socket->close();
    }

    /**
     * @param list<list<int|float|string>> $commands
     * @param int|null $database the one that is selected afterwards
     * @param (Closure(): bool)|null $keepsWaiting
     * @return list<mixed>
     */
    private function exchange(
        #[SensitiveParameter]
        array $commands,
        ?int $database,
        float $blockS,
        ?Closure $keepsWaiting,
        bool $mayChangeData,
    ): array {
        if ($this->awaitsReplies) {
            $this->close(); // The write then fails before it sends anything.
        }
        $this->awaitsReplies = true;
        [$this->replyCount, $this->nextDatabase] = [count($commands), $database];
        try {
            // The argument is emptied: PHP 8.1 would show the password in a stack trace.
            $this->socket->write(array_splice($commands, 0), $this->readTimeoutS + $blockS);
        } catch (Unavailable $failure) {
            $this->isInSetup = false; // A command may be half-sent.
            throw $mayChangeData ? $failure : self::withoutEffect($failure);
        }

        return $this->receive($keepsWaiting, $mayChangeData);
    }

    /**
     * @param (Closure(): bool)|null $keepsWaiting
     * @return list<mixed>
     */
    private function receive(?Closure $keepsWaiting, bool $mayChangeData): array
    {
        $replies = [];
        try {
            while (count($replies) < $this->replyCount) {
                $replies[] = $this->socket->read($keepsWaiting);
                $this->hasAnswered = true;
            }
        } catch (CommandFailed $error) {
            $this->close();
            throw $this->failure($error, isMaybeDone: $mayChangeData && $replies !== []);
        } catch (Unavailable $failure) {
            throw $mayChangeData ? $failure : self::withoutEffect($failure);
        }
        $this->database = $this->nextDatabase;
        $this->awaitsReplies = false;

        return $replies;
    }

    private static function withoutEffect(Unavailable $failure): Unavailable
    {
        return new Unavailable($failure->getMessage(), isSilent: $failure->isSilent);
    }

    /** @return list<list<string>> what has to run before other commands */
    private function preparation(?int $database): array
    {
        $commands = $this->isLoggedIn ? [] : [$this->login->command()];
        if ($database !== $this->database) {
            $commands[] = ['SELECT', (string) $database];
        }

        return $commands;
    }

    /** @throws Unavailable there is no connection */
    private function answersWithoutTls(float $timeoutS): bool
    {
        $socket = new Socket($this->address, null, $timeoutS);
        try {
            $socket->write([['PING']], $timeoutS);

            return $socket->read() === true;
        } catch (Unavailable | CommandFailed $failure) {
            return $failure instanceof CommandFailed; // NOAUTH is an answer too.
        }
    }

    /** Return the exception for an error reply. */
    private function failure(CommandFailed $error, bool $isMaybeDone): Unavailable|CommandFailed
    {
        [$code] = explode(' ', $error->getMessage());
        $answers = "{$this->address} answers";
        $message = "{$answers} {$code}" . (isset(self::ADVICE[$code]) ? ': ' . self::ADVICE[$code] : '');
        $reply = $this->shorten($error->getMessage());

        return match (true) {
            in_array($code, self::PASSING, true) => new Unavailable($message, isMaybeDone: $isMaybeDone),
            // The guard replaces a master that cannot save.
            $code === 'MISCONF' => new Unavailable($message, isMaybeDone: $isMaybeDone, isRefusal: true),
            str_starts_with($reply, self::WAIT_ON_REPLICA) => new Unavailable("{$this->address} is now a replica", isMaybeDone: true),
            str_starts_with($reply, self::FULL) => new Unavailable("{$answers} {$reply}: see `maxclients`", isFull: true),
            isset(self::ADVICE[$code]) => new Unavailable($message, isPassing: false),
            isset(self::WRONG_SERVER[$reply]) => new Unavailable("{$this->address} " . self::WRONG_SERVER[$reply], isPassing: false),
            default => new CommandFailed("{$answers} {$reply}"),
        };
    }

    private function shorten(string $message): string
    {
        // Redis repeats the arguments of commands that it does not know.
        $message = preg_replace('/, with args beginning with: .*/s', '', $message);

        return substr($this->login->password->mask(trim((string) $message)), 0, self::LONGEST_REPLY);
    }
}

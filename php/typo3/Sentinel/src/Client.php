<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use Closure;
use Generator;

/** Runs commands on the master, whichever server that is. It connects when it is first used. */
final class Client
{
    /**
     * The Lua function `delete(key)` for confirmed removals. It returns 1 if the key existed, and always changes data.
     *
     * WAIT covers only the changes of its own connection. After a retry that finds the key gone, it would succeed
     * although no replica has the removal. A script that begins with DEL may write to a full Redis.
     */
    public const LUA_DELETE = <<<'LUA'
        local function delete(key)
          if redis.call('DEL', key) == 1 then return 1 end
          redis.call('SET', key, '')
          redis.call('DEL', key)
          return 0
        end

        LUA;

    private const FIRST_PAUSE_S = 0.01;
    /** The longest pause before a try on the same connection, and between two questions to the Sentinels. */
    private const POLL_S = 0.1;
    /** The longest pause before a new connection to the same server. */
    private const LONGEST_PAUSE_S = 0.5;

    private const KEYS_AT_A_TIME = 1000;

    /** After a failure, the age up to which an address counts as new. */
    private const NEW_S = 0.05;

    /** The first page that finds a hung master waits for the probe too, so it has to be short. */
    private const PROBE_S = 0.3;

    /** How long a late connection is kept. After a longer outage, TCP's backoff would make it slower than a new one. */
    private const LATE_S = 2.0;

    /** Pass it as `waitS` to wait out a failover. It ends `failoverWaitS` after the start of an outage. */
    public readonly Deadline $deadline;
    public readonly Sentinels $sentinels;
    public readonly Breaker $breaker;
    private ?Connection $connection = null;
    /** A connection whose setup was too slow for a call that does not wait, such as the read of a cache before a session. */
    private ?Connection $late = null;
    private float $lateSince = 0.0;
    private ?Address $address = null;
    private Replication $replication;
    private float $checkedAt = 0.0;
    /** @var (Closure(): bool)|null lets `subscribe()` wait as long as the call of `run()` within which it runs */
    private ?Closure $subscriberWaits = null;

    public function __construct(public readonly Settings $settings)
    {
        $memory = new Memory("redis-ha {$settings->clientId()} ");
        $this->deadline = new Deadline($settings->failoverWaitS, $memory);
        $this->breaker = new Breaker($memory, $settings->pauseS);
        $this->sentinels = new Sentinels($settings, $memory, $this->breaker);
        $this->replication = Replication::parse(null);
    }

    /**
     * Run commands in one round trip and return their replies; false stands for nil.
     *
     * If the server is not the master any more, refuses or does not answer, the new master gets them.
     *
     * @param list<list<int|float|string>>|Closure(Replication): list<list<int|float|string>> $commands
     *     a function is called for each try, with the state of the server that gets them
     * @param float|Deadline $waitS how long to wait for a new master or for replicas; 0 takes a master that is known already
     * @param float $blockS how long the commands may block by themselves, such as BLPOP
     * @param bool $repeat false if the commands must not run twice
     * @param int $replicas how many replicas have to confirm. Each try must change data: see `LUA_DELETE`
     * @param float $confirmS how long each WAIT blocks. Only WAIT is repeated while the server is the master
     * @return list<mixed>
     * @throws Unavailable the commands did not run, their result is unknown, or too few replicas confirmed them
     * @throws CommandFailed a command is wrong
     */
    public function run(
        array|Closure $commands,
        int $database = 0,
        float|Deadline $waitS = 0.0,
        float $blockS = 0.0,
        bool $repeat = true,
        int $replicas = 0,
        float $confirmS = 0.2,
    ): array {
        $start = $now = microtime(true);
        $deadline = $waitS instanceof Deadline ? $waitS : new Deadline($waitS);
        $mayWait = fn (): bool => $deadline->allowsWaiting($start, $replicas > 0, $this->sentinels->isDownFor(...));
        $isWaiting = $isReplacement = false;
        for ($try = 1; ; $try++) {
            $connection = $this->connection;
            $wasOpen = $connection !== null;
            $isConnected = $isSent = false;
            // Each try gives a slow server more time.
            $tryEnd = $now + $try * $this->settings->readTimeoutS;
            $isWorthWaiting = fn (): bool => $mayWait() && !$this->hasNewMaster(byMajority: true);
            $keepsWaiting = static fn (): bool => microtime(true) < $tryEnd && $isWorthWaiting();
            // With TLS, starting over would cost a busy server another handshake.
            $keepsConnection = $this->settings->tls === false ? $keepsWaiting : $isWorthWaiting;
            try {
                if ($connection === null || $now - $this->checkedAt >= $this->settings->addressLifetimeS) {
                    $maxAgeS = $try === 1 ? $this->settings->addressLifetimeS : self::NEW_S;
                    $connection = $this->connect($maxAgeS, $database, $isWaiting, $isReplacement, $keepsWaiting, $keepsConnection);
                }
                $isConnected = true;
                $batch = $commands instanceof Closure ? $this->prepare($commands, $keepsConnection) : $commands;
                $isSent = true;
                // A write that is abandoned could still run later, after its repetition.
                $replies = match (true) {
                    $replicas > 0 => $this->confirm($connection, $batch, $database, $blockS, $replicas, $confirmS, $isWorthWaiting),
                    $batch === [] => [],
                    default => $connection->run($batch, $database, $blockS, $repeat ? $keepsConnection : $isWorthWaiting),
                };
                if ($replicas > 0 || $batch !== []) {
                    $deadline->succeeded(isWrite: $replicas > 0);
                    $this->deadline->succeeded(isWrite: false); // Any reply ends the outage of reads.
                }

                return $replies;
            } catch (Unavailable $failure) {
                // The server may have closed an idle connection.
                $mayBeStale = $this->connection?->mayBeStale() === true;
                $wasIdle = !$failure->isSilent && ($mayBeStale || ($wasOpen && $try === 1 && $connection?->isOpen() !== true));
                $isFinal = !$failure->isPassing || ($isSent && $failure->isMaybeDone && !$repeat);
                $isWaiting = $failure->isPassing && $mayWait();
                $silent = $failure->isSilent ? $this->address() : null;
                $isLateSetup = $this->connection?->canContinueSetup() === true;
                $isOfOtherConnection = $isConnected && !$isSent && !$failure->isSilent && !$this->breaker->isOpen($connection->address);
                if ($isOfOtherConnection || ($isWaiting && $failure->hasWrongRole)) {
                    // Keep the connection: a TLS handshake for each try of each request would overload both machines.
                    $this->checkedAt = 0.0;
                } else {
                    $this->giveUp($this->connection, $failure);
                    $this->connection = null;
                }
                if ($silent !== null && !$isWaiting && $isLateSetup) {
                    // A new connection has just failed. A probe would only add another handshake.
                    $this->breaker->failed($silent);
                } elseif ($silent !== null && !$isWaiting) {
                    // If the server answers a new connection, only the persistent one was dead.
                    $wasIdle = $this->probe($silent, $mayBeStale) && $mayBeStale;
                }
                $isReplacement = $mayBeStale && $wasIdle;
                if ($isFinal || !($wasIdle || $isWaiting || ($try < 3 && $this->hasNewMaster(byMajority: false)))) {
                    $this->deadline->failed();
                    throw $failure;
                }
                if ($isWaiting && !$wasIdle && !$failure->isSilent) {
                    $this->pause($try, $failure->hasWrongRole ? self::POLL_S : self::LONGEST_PAUSE_S, $isWorthWaiting);
                }
                $now = microtime(true);
            } catch (CommandFailed $failure) {
                $this->close(); // The selected database is not known.
                throw $failure;
            }
        }
    }

    /**
     * Return what the master says about its replication. Within `addressLifetimeS` that costs no round trip.
     *
     * @throws Unavailable there is no master
     * @throws CommandFailed it refuses the login or INFO
     */
    public function replication(): Replication
    {
        $this->run([]);

        return $this->replication;
    }

    /**
     * Return the keys of a database with a prefix, some at a time. A key may come twice.
     *
     * @return Generator<int, non-empty-list<string>>
     * @throws Unavailable there is no master
     * @throws CommandFailed the user may not run SCAN
     */
    public function keys(string $prefix, int $database = 0, float $waitS = 0.0): Generator
    {
        $pattern = self::pattern($prefix);
        $cursor = '0';
        do {
            [$reply] = $this->run([['SCAN', $cursor, 'MATCH', $pattern, 'COUNT', self::KEYS_AT_A_TIME]], $database, $waitS);
            [$cursor, $keys] = is_array($reply) ? $reply + ['0', []] : ['0', []];
            $keys = is_array($keys) ? array_values(array_filter($keys, is_string(...))) : [];
            if ($keys !== []) {
                yield $keys;
            }
        } while (is_string($cursor) && $cursor !== '0');
    }

    /**
     * Open another connection to the master and subscribe to channels. Redis counts the subscriber until it closes.
     *
     * @throws Unavailable there is no master, or the user may not subscribe
     * @throws CommandFailed the server refuses the command
     */
    public function subscribe(string $channel, string ...$others): Connection
    {
        $connection = $this->open($this->address() ?? $this->sentinels->master($this->settings->addressLifetimeS), $this->subscriberWaits);
        $commands = array_map(static fn (string $name): array => ['SUBSCRIBE', $name], [$channel, ...array_values($others)]);
        $connection->run($commands, keepsWaiting: $this->subscriberWaits);
        $connection->closeOnExec();

        return $connection;
    }

    /** Return the pattern that matches all keys with a prefix. */
    public static function pattern(string $prefix): string
    {
        return addcslashes($prefix, '\\*?[]') . '*';
    }

    /** Return the server of the present connection. */
    public function address(): ?Address
    {
        return $this->connection?->address;
    }

    public function close(): void
    {
        $this->connection?->close();
        $this->late?->close();
        $this->connection = $this->late = null;
    }

    /**
     * Return a connection to the master. Long-running processes keep it: they check it again when what they know
     * is older than `addressLifetimeS`.
     *
     * @param bool $isWaiting the caller waits for a failover, so the breaker would not save it any time
     * @param bool $isReplacement it replaces a dead persistent connection, which the breaker has already allowed
     * @param Closure(): bool $keepsOld whether to wait longer for a connection that was idle. A firewall may have dropped it
     * @param Closure(): bool $keepsNew the same for a new connection
     * @throws Unavailable there is no master
     */
    private function connect(float $maxAgeS, int $database, bool $isWaiting, bool $isReplacement, Closure $keepsOld, Closure $keepsNew): Connection
    {
        $address = $this->sentinels->master($maxAgeS, byMajority: $isWaiting);
        $this->address = $address;
        if ($this->connection !== null && !$this->connection->address->equals($address)) {
            $this->close();
        }
        $wasIdle = $this->connection !== null && !$isWaiting;
        $connection = $this->connection ??= $this->open($address, $keepsNew, $isWaiting || $isReplacement, isMain: true);
        [$reply] = $connection->run([['INFO', 'replication']], $database, keepsWaiting: $wasIdle || $connection->mayBeStale() ? $keepsOld : $keepsNew);
        $this->breaker->answered($address);
        $master = Replication::parse($reply);
        if (!$master->isMaster && $master->id === '') { // A Sentinel has no such section.
            throw new Unavailable("{$address} " . Connection::IS_SENTINEL, isPassing: false);
        }
        if (!$master->isMaster) {
            $advice = $this->settings->server === null ? '' : ', but a replica: only `sentinels` follow the master';
            throw new Unavailable("{$address} is not the master{$advice}", hasWrongRole: true);
        }
        if ($master->goodReplicas === 0) {
            throw new Unavailable("{$address} has lost its replicas, so another server may be the master", hasWrongRole: true);
        }
        $this->checkedAt = microtime(true);
        $this->replication = $master;

        return $connection;
    }

    /**
     * @param Closure(Replication): list<list<int|float|string>> $commands
     * @param Closure(): bool $keepsWaiting
     * @return list<list<int|float|string>>
     */
    private function prepare(Closure $commands, Closure $keepsWaiting): array
    {
        $this->subscriberWaits = $keepsWaiting;
        try {
            return $commands($this->replication);
        } finally {
            $this->subscriberWaits = null;
        }
    }

    /**
     * Back off, with jitter. The deadline or a new master ends the pause.
     *
     * @param Closure(): bool $isWorthWaiting
     */
    private function pause(int $try, float $longestS, Closure $isWorthWaiting): void
    {
        $leftS = min(self::FIRST_PAUSE_S * 2 ** $try, $longestS);
        $share = random_int(50, 100) / 100;
        do {
            System::sleep(min($leftS, self::POLL_S) * $share);
            $leftS -= self::POLL_S;
        } while ($leftS > self::FIRST_PAUSE_S && $isWorthWaiting());
    }

    /**
     * @param (Closure(): bool)|null $keepsWaiting
     * @param bool $isMain it is for `run()`, not for a subscriber
     */
    private function open(Address $address, ?Closure $keepsWaiting, bool $ignoresBreaker = false, bool $isMain = false): Connection
    {
        if (!$ignoresBreaker && !$this->breaker->allows($address)) {
            throw new Unavailable($this->breaker->cause($address));
        }
        $connection = $isMain ? $this->takeLate($address, $keepsWaiting) : null;
        try {
            $connection ??= $this->newConnection($address, $isMain && $this->settings->persistent);
            $connection->continueSetup($keepsWaiting);

            return $connection;
        } catch (Unavailable $failure) {
            if ($isMain) {
                $this->giveUp($connection, $failure);
            }
            // The breaker also stops workers whose connections still work.
            $mayServeOthers = $failure->isFull || (!$failure->isSilent && $this->connection !== null);
            if ($failure->isPassing && !$mayServeOthers) {
                $this->breaker->failed($address, $failure->isSilent ? null : $failure->getMessage());
            }
            throw $failure;
        }
    }

    private function newConnection(Address $address, bool $isPersistent): Connection
    {
        $settings = $this->settings;
        $timeouts = [$settings->connectTimeoutS, $settings->readTimeoutS];
        $slot = $isPersistent ? Slot::take($address, $settings->login, $settings->tlsOptions()) : null;

        return new Connection($address, $settings->login, $settings->tlsOptions(), ...$timeouts, slot: $slot, defersHandshake: true);
    }

    /** Close a failed connection, unless it is only late: a busy server works on its handshake either way. */
    private function giveUp(?Connection $connection, Unavailable $failure): void
    {
        if ($failure->isSilent && $connection?->canContinueSetup() === true) {
            [$this->late, $this->lateSince] = [$connection, microtime(true)];
        } else {
            $connection?->close();
        }
    }

    /**
     * Return the late connection if it suits this call. One that does not wait could not retry if it turns out dead.
     *
     * @param (Closure(): bool)|null $keepsWaiting
     */
    private function takeLate(Address $address, ?Closure $keepsWaiting): ?Connection
    {
        [$late, $this->late] = [$this->late, null];
        $isRecent = microtime(true) - $this->lateSince < self::LATE_S;
        if ($late !== null && $isRecent && $late->address->equals($address) && $late->canContinueSetup() && $keepsWaiting?->__invoke()) {
            return $late;
        }
        $late?->close();

        return null;
    }

    /**
     * After a late reply, open the breaker only if the server fails a probe too. It may just have been busy.
     *
     * @return bool whether the server has answered
     */
    private function probe(Address $address, bool $ignoresBreaker): bool
    {
        $timeoutS = min($this->settings->readTimeoutS, self::PROBE_S);
        $answers = ($ignoresBreaker || !$this->breaker->isOpen($address))
            && Connection::probe($address, $this->settings->tlsOptions(), $timeoutS);
        if (!$answers) {
            $this->breaker->failed($address);
        }

        return $answers;
    }

    /**
     * Run commands and wait until replicas have them.
     *
     * @param list<list<int|float|string>> $commands
     * @param Closure(): bool $keepsWaiting
     * @return list<mixed>
     */
    private function confirm(
        Connection $connection,
        array $commands,
        int $database,
        float $blockS,
        int $replicas,
        float $confirmS,
        Closure $keepsWaiting,
    ): array {
        $wait = ['WAIT', $replicas, (int) ($confirmS * 1000)];
        $replies = $connection->run([...$commands, $wait], $database, $blockS + $confirmS, $keepsWaiting);
        $count = array_pop($replies);
        while (($confirmed = is_int($count) ? $count : 0) < $replicas) {
            $message = "{$confirmed} of {$replicas} replicas confirmed a write to {$connection->address}";
            if (!$keepsWaiting()) {
                throw new Unavailable($message, isMaybeDone: true);
            }
            try {
                [$count, $state] = $connection->run([$wait, ['INFO', 'replication']], $database, $confirmS, $keepsWaiting);
            } catch (Unavailable $failure) {
                throw new Unavailable("{$message}: {$failure->getMessage()}", $failure->isPassing, isMaybeDone: true, isSilent: $failure->isSilent);
            }
            if (Replication::parse($state)->id !== $this->replication->id) { // It was a replica in between.
                throw new Unavailable($message, isMaybeDone: true);
            }
        }

        return $replies;
    }

    /** Return true if the Sentinels name another master than the one that was tried last. */
    private function hasNewMaster(bool $byMajority): bool
    {
        try {
            return $this->address !== null && !$this->sentinels->master(self::NEW_S, $byMajority)->equals($this->address);
        } catch (Unavailable) {
            return false;
        }
    }
}

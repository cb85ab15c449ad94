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
    private const LONGEST_PAUSE_S = 0.1;

    private const KEYS_AT_A_TIME = 1000;

    /** After a failure, the age up to which an address counts as new. */
    private const NEW_S = 0.05;

    public readonly Sentinels $sentinels;
    public readonly Breaker $breaker;
    private ?Connection $connection = null;
    private ?Address $address = null;
    private Replication $replication;
    private float $checkedAt = 0.0;

    public function __construct(public readonly Settings $settings)
    {
        $memory = new Memory("redis-ha {$settings->id()} ");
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
     * @param float $waitS how long to wait for a new master; 0 takes one that is known already
     * @param float $blockS how long the commands may block by themselves, such as BLPOP
     * @param bool $repeat false if the commands must not run twice
     * @param int $replicas how many replicas have to confirm. Each try must change data: see `LUA_DELETE`
     * @param float $confirmS how long to wait for them in each try
     * @return list<mixed>
     * @throws Unavailable the commands did not run, their result is unknown, or too few replicas confirmed them
     * @throws CommandFailed a command is wrong
     */
    public function run(
        array|Closure $commands,
        int $database = 0,
        float $waitS = 0.0,
        float $blockS = 0.0,
        bool $repeat = true,
        int $replicas = 0,
        float $confirmS = 0.2,
    ): array {
        $now = microtime(true);
        $end = $now + $waitS;
        $maxAgeS = $this->settings->addressLifetimeS;
        for ($try = 1; ; $try++) {
            $connection = $this->connection;
            $wasOpen = $connection !== null;
            $isSent = false;
            try {
                if ($connection === null || $now - $this->checkedAt >= $this->settings->addressLifetimeS) {
                    $connection = $this->connect($maxAgeS, $database);
                }
                $batch = $commands instanceof Closure ? $commands($this->replication) : $commands;
                $isSent = true;
                if ($replicas > 0) {
                    return $this->confirm($connection, $batch, $database, $blockS, $replicas, $confirmS);
                }

                return $batch === [] ? [] : $connection->run($batch, $database, $blockS);
            } catch (Unavailable $failure) {
                if ($failure->isSilent && $this->connection !== null) {
                    $this->breaker->failed($this->connection->address);
                }
                $this->close();
                $isFinal = !$failure->isPassing || ($isSent && $failure->isMaybeDone && !$repeat);
                // The server may have closed an idle connection.
                $wasIdle = $wasOpen && $try === 1 && !$failure->isSilent;
                if ($isFinal || (!$wasIdle && !$this->maySucceed($try, $end))) {
                    throw $failure;
                }
                $maxAgeS = self::NEW_S;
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
        $connection = $this->open($this->address() ?? $this->sentinels->master($this->settings->addressLifetimeS));
        $connection->run(array_map(static fn (string $name): array => ['SUBSCRIBE', $name], [$channel, ...array_values($others)]));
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
        $this->connection = null;
    }

    /**
     * Return a connection to the master. Long-running processes keep it: they check it again when what they know
     * is older than `addressLifetimeS`.
     *
     * @throws Unavailable there is no master
     */
    private function connect(float $maxAgeS, int $database): Connection
    {
        $address = $this->sentinels->master($maxAgeS);
        $this->address = $address;
        if ($this->connection !== null && !$this->connection->address->equals($address)) {
            $this->close();
        }
        $connection = $this->connection ??= $this->open($address);
        [$reply] = $connection->run([['INFO', 'replication']], $database);
        $this->breaker->answered($address);
        $master = Replication::parse($reply);
        if (!$master->isMaster && $master->id === '') { // A Sentinel has no such section.
            throw new Unavailable("{$address} " . Connection::IS_SENTINEL, isPassing: false);
        }
        if (!$master->isMaster) {
            $advice = $this->settings->server === null ? '' : ', but a replica: only `sentinels` follow the master';
            throw new Unavailable("{$address} is not the master{$advice}");
        }
        if ($master->goodReplicas === 0) {
            throw new Unavailable("{$address} has lost its replicas, so another server may be the master");
        }
        $this->checkedAt = microtime(true);
        $this->replication = $master;

        return $connection;
    }

    private function open(Address $address): Connection
    {
        if (!$this->breaker->allows($address)) {
            throw new Unavailable("{$address} did not answer a moment ago");
        }
        $settings = $this->settings;
        $timeouts = [$settings->connectTimeoutS, $settings->readTimeoutS];
        try {
            return new Connection($address, $settings->login, $settings->tlsOptions(), ...$timeouts);
        } catch (Unavailable $failure) {
            $this->breaker->failed($address);
            throw $failure;
        }
    }

    /**
     * Run commands and wait until replicas have them.
     *
     * @param list<list<int|float|string>> $commands
     * @return list<mixed>
     */
    private function confirm(
        Connection $connection,
        array $commands,
        int $database,
        float $blockS,
        int $replicas,
        float $confirmS,
    ): array {
        $wait = ['WAIT', $replicas, (int) ($confirmS * 1000)];
        $replies = $connection->run([...$commands, $wait], $database, $blockS + $confirmS);
        $last = array_pop($replies);
        $confirmed = is_int($last) ? $last : 0;
        if ($confirmed < $replicas) {
            $message = "{$confirmed} of {$replicas} replicas confirmed a write to {$connection->address}";
            throw new Unavailable($message, isMaybeDone: true);
        }

        return $replies;
    }

    /** Say whether another try makes sense, and wait for a moment if there is time. */
    private function maySucceed(int $try, float $end): bool
    {
        if (microtime(true) < $end) {
            $pauseS = min(self::FIRST_PAUSE_S * 2 ** $try, self::LONGEST_PAUSE_S);
            usleep((int) ($pauseS * random_int(500_000, 1_000_000)));

            return true;
        }
        try {
            return $try < 3 && $this->address !== null && !$this->sentinels->master(self::NEW_S)->equals($this->address);
        } catch (Unavailable) {
            return false;
        }
    }
}

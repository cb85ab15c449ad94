<?php

declare(strict_types=1);

namespace RedisHa;

use Closure;
use Redis;
use RedisException;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Deadline;
use RedisHa\Sentinel\Settings as Servers;
use RedisHa\Sentinel\System;
use RedisHa\Sentinel\Unavailable as MasterUnavailable;
use RedisHa\Session\Settings;
use SensitiveParameter;

/** A connection to the master. It opens on first use, and after each failure. */
final class Connection
{
    /** Errors of a server that will soon recover or be replaced. */
    private const TEMPORARY_ERRORS = ['READONLY', 'MASTERDOWN', 'NOREPLICAS', 'UNBLOCKED', 'LOADING', 'BUSY', 'MISCONF'];
    private const RETRY_AFTER_ERROR_S = 0.15;
    private const RETRY_AFTER_DISCONNECT_S = 0.03;
    private const LONGEST_PAUSE_S = 0.3;
    /** The proxy holds connections during a failover. If it rejects so many in a row, it has stopped waiting. */
    private const REJECTIONS = 3;
    /** A TLS handshake needs processor time on both sides, which a busy machine may not give it at once. */
    private const HANDSHAKE_S = 1.0;
    private const CLIENT_INFO = ['CLIENT', 'INFO'];

    private static bool $recordsServer = false;
    private static string $server = '';
    private ?Redis $redis = null;
    private ?Client $client = null;

    public function __construct(private readonly Settings $settings)
    {
    }

    /**
     * Send commands in a pipeline and return their replies.
     *
     * @param list<int|string> ...$commands
     * @return array<mixed> the replies in the same order; false for nil
     * @throws Unavailable one of the commands failed. The connection is closed.
     */
    public function run(array ...$commands): array
    {
        $settings = $this->settings;

        return $settings->sentinels === ''
            ? $this->runOnAddress(array_values($commands), $settings->readTimeout)
            : $this->runOnMaster(array_values($commands), $settings->readTimeout, repeat: false);
    }

    /**
     * Like `run()`, but wait out a failover. The commands must be safe to repeat.
     *
     * @param list<list<int|string>> $commands
     * @param int $replicas how many have to confirm the commands. These must then change data each time they succeed
     * @return array<mixed>
     * @throws Unavailable the failure of the last attempt
     */
    public function retry(array $commands, Deadline $deadline, int $replicas = 0): array
    {
        if ($this->settings->sentinels !== '') {
            return $this->runOnMaster($commands, $deadline, repeat: true, replicas: $replicas);
        }
        $start = microtime(true);
        $mayWait = static fn (): bool => $deadline->allowsWaiting($start, isWrite: $replicas > 0);
        $rejections = 0;
        for ($retries = 0; ; $retries++) {
            try {
                $replies = $replicas > 0
                    ? $this->confirm($commands, $replicas, $start, $mayWait)
                    : $this->runOnAddress($commands, $this->timeoutS($start));
                $deadline->succeeded(isWrite: $replicas > 0);

                return $replies;
            } catch (Unavailable $failure) {
                $rejections = $failure->isRejected ? $rejections + 1 : 0;
                if ($failure->retryAfter === null || $rejections === self::REJECTIONS || !$mayWait()) {
                    throw $failure;
                }
                System::sleep(min($failure->retryAfter * 2 ** $retries, self::LONGEST_PAUSE_S) * random_int(50, 100) / 100);
            }
        }
    }

    /** Ask each server for its address from now on. This takes a few microseconds per request. */
    public static function recordServer(): void
    {
        self::$recordsServer = true;
    }

    /** Return the address of the last server; empty without `recordServer()`. */
    public static function server(): string
    {
        return self::$server;
    }

    public function close(): void
    {
        try {
            $this->redis?->close();
        } catch (RedisException) {
            // it is closed already
        }
        $this->redis = null;
        $this->client?->close();
    }

    /**
     * Run commands, and wait until replicas have their changes.
     *
     * WAIT covers only the changes of its own connection. It is repeated while that connection holds: the proxy moves
     * it only to a master that has these changes.
     *
     * @param list<list<int|string>> $commands
     * @param Closure(): bool $mayWait
     * @return array<mixed>
     */
    private function confirm(array $commands, int $replicas, float $start, Closure $mayWait): array
    {
        $wait = ['WAIT', $replicas, (int) (1000 * $this->confirmS())];
        $replies = $this->runOnAddress([...$commands, $wait], $this->timeoutS($start), $this->confirmS());
        $confirmations = array_pop($replies);
        while ($confirmations < $replicas) {
            $message = "{$confirmations} of {$replicas} required replicas confirmed the write";
            if (!$mayWait()) {
                $this->close();
                throw new Unavailable($message);
            }
            try {
                [$confirmations] = $this->runOnAddress([$wait], $this->timeoutS($start), $this->confirmS());
            } catch (Unavailable $failure) {
                // Every error is worth a retry: a server that has become a replica rejects WAIT with a plain ERR.
                throw new Unavailable("{$message}: {$failure->getMessage()}", self::RETRY_AFTER_DISCONNECT_S);
            }
        }

        return $replies;
    }

    /** Return how long each WAIT blocks. Redis would take 0 as no limit. */
    private function confirmS(): float
    {
        return max(0.001, min($this->settings->confirmTimeoutMs / 1000, $this->settings->readTimeout));
    }

    /** Return the timeout of an attempt. The last one before the deadline still needs time for its replies. */
    private function timeoutS(float $start): float
    {
        return max($start + $this->settings->readTimeout - microtime(true), $this->settings->connectTimeout);
    }

    /**
     * Run commands through the proxy, or on a single server.
     *
     * The first command of a new connection is sent alone: the proxy may hold the connection until there is a
     * master, and php-redis waits for each reply separately.
     *
     * @param list<list<int|string>> $commands
     * @param float $blockS how long one of them may block
     * @return array<mixed>
     */
    private function runOnAddress(#[SensitiveParameter] array $commands, float $timeoutS, float $blockS = 0.0): array
    {
        if (!class_exists(Redis::class)) {
            throw new Unavailable('PHP has no extension `redis`');
        }
        $login = $this->redis === null ? $this->loginCommands() : [];
        $awaitsFirstReply = false;
        try {
            if ($this->redis === null) {
                $this->redis = $this->connect();
                $awaitsFirstReply = true;
                $this->send($this->redis, [array_shift($login)], $timeoutS);
                $awaitsFirstReply = false;
            }
            // The proxy may have moved the connection to another server since the last commands.
            $commands = [...$login, ...$commands, ...(self::$recordsServer ? [self::CLIENT_INFO] : [])];
            $replies = $this->send($this->redis, $commands, $timeoutS / count($commands) + $blockS);
        } catch (RedisException $exception) {
            $this->close();
            throw $this->unavailable($exception->getMessage(), $awaitsFirstReply);
        }
        if (self::$recordsServer) {
            $info = (string) array_pop($replies);
            self::$server = preg_match('/ laddr=(\S+):\d+/', $info, $match) ? $match[1] : '';
        }

        return array_slice($replies, count($login));
    }

    /**
     * Run commands on the master that the Sentinels name.
     *
     * @param list<list<int|string>> $commands
     * @return list<mixed>
     */
    private function runOnMaster(#[SensitiveParameter] array $commands, float|Deadline $wait, bool $repeat, int $replicas = 0): array
    {
        $settings = $this->settings;
        $this->client ??= new Client(new Servers(
            $settings->sentinels,
            $settings->master,
            user: $settings->user,
            password: $settings->password->reveal(),
            sentinelUser: $settings->sentinelUser,
            sentinelPassword: $settings->sentinelPassword->reveal(),
            tls: $settings->ca === '' ? false : ['cafile' => $settings->ca, 'optional' => $settings->isTlsOptional],
            connectTimeoutS: $settings->connectTimeout,
        ));
        try {
            $replies = $this->client->run($commands, $settings->database, $wait, 0.0, $repeat, $replicas, $this->confirmS());
            self::$server = self::$recordsServer ? (string) $this->client->address()?->host : '';

            return $replies;
        } catch (MasterUnavailable | CommandFailed $failure) {
            throw new Unavailable($failure->getMessage());
        }
    }

    /** @return list<list<int|string>> */
    private function loginCommands(): array
    {
        $user = $this->settings->user;
        $password = $this->settings->password->reveal();

        return [
            ...($password === '' ? [] : [['AUTH', ...($user === '' ? [] : [$user]), $password]]),
            ['SELECT', $this->settings->database],
        ];
    }

    /**
     * @param list<list<int|string>> $commands
     * @param float $timeoutS the limit for each reply
     * @return array<mixed>
     */
    private function send(Redis $redis, #[SensitiveParameter] array $commands, float $timeoutS): array
    {
        $redis->setOption(Redis::OPT_READ_TIMEOUT, $timeoutS);
        $redis->clearLastError();
        $redis->multi(Redis::PIPELINE);
        foreach ($commands as $command) {
            $redis->rawCommand(...array_map('strval', $command));
        }
        $replies = $redis->exec();
        if (!is_array($replies) || $redis->getLastError() !== null) {
            throw new RedisException($redis->getLastError() ?? 'no answer');
        }

        return $replies;
    }

    private function connect(): Redis
    {
        $settings = $this->settings;
        $redis = new Redis();
        $timeoutS = $settings->connectTimeout + ($settings->ca === '' ? 0.0 : self::HANDSHAKE_S);
        $options = [$timeoutS, null, 0, $settings->readTimeout];
        $address = $settings->address;
        if ($settings->ca !== '') {
            $address = "tls://{$address}";
            $options[] = ['stream' => ['cafile' => $settings->ca, 'peer_name' => $settings->address]];
        }
        if (!@$redis->connect($address, $settings->port, ...$options)) {
            throw new RedisException('no connection');
        }
        if (defined('Redis::OPT_MAX_RETRIES')) {
            // After an automatic reconnect the client would not be logged in.
            $redis->setOption(Redis::OPT_MAX_RETRIES, 0);
        }

        return $redis;
    }

    /** Keep only the code of a Redis error: the rest may quote an argument. */
    private function unavailable(string $message, bool $isRejected): Unavailable
    {
        $server = "{$this->settings->address}:{$this->settings->port}";
        if (str_starts_with($message, 'ERR max number of clients')) {
            return new Unavailable("{$server} has reached `maxclients`", self::RETRY_AFTER_ERROR_S);
        }
        $code = strtok($message, ' ') ?: '';
        if (preg_match('/^[A-Z]{3,}$/', $code)) {
            $isTemporary = in_array($code, self::TEMPORARY_ERRORS, true);

            return new Unavailable("{$server} answers {$code}", $isTemporary ? self::RETRY_AFTER_ERROR_S : null);
        }

        return new Unavailable(
            "{$server}: {$this->settings->password->mask($message)}",
            self::RETRY_AFTER_DISCONNECT_S,
            $isRejected,
        );
    }
}

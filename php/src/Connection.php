<?php

declare(strict_types=1);

namespace RedisHa;

use Redis;
use RedisException;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Settings as Servers;
use RedisHa\Sentinel\Unavailable as MasterUnavailable;
use RedisHa\Session\Settings;
use SensitiveParameter;

/** A connection to the master. It opens on first use and never reconnects by itself. */
final class Connection
{
    /** Errors of a server that is not the master, or soon will not be. The proxy then leads to another one. */
    private const TEMPORARY_ERRORS = ['READONLY', 'MASTERDOWN', 'NOREPLICAS', 'UNBLOCKED', 'LOADING'];
    private const RETRY_AFTER_ERROR_S = 0.15;
    private const RETRY_AFTER_DISCONNECT_S = 0.03;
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
     * The first command of a new connection is sent alone: the proxy may hold the connection until there is a
     * master, and php-redis waits for each reply separately.
     *
     * @param list<int|string> ...$commands
     * @return array<mixed> the replies in the same order; false for nil
     * @throws Unavailable one of the commands failed. The connection is closed.
     */
    public function run(array ...$commands): array
    {
        if ($this->settings->sentinels !== '') {
            return $this->runOnMaster(array_values($commands));
        }
        if (!class_exists(Redis::class)) {
            throw new Unavailable('PHP has no extension `redis`');
        }
        $login = $this->redis === null ? $this->loginCommands() : [];
        try {
            if ($login !== []) {
                $this->send([array_shift($login)]);
            }
            $replies = $this->send([...$login, ...$commands]);
        } catch (RedisException $exception) {
            $this->close();
            throw $this->unavailable($exception->getMessage());
        }
        if (end($login) === self::CLIENT_INFO) {
            $info = (string) $replies[count($login) - 1];
            self::$server = preg_match('/ laddr=(\S+):\d+/', $info, $match) ? $match[1] : '';
        }

        return array_slice($replies, count($login));
    }

    /** Ask each server for its address from now on. This takes a few microseconds per connection. */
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
     * Run commands on the master that the Sentinels name, and wait for the next one as long as the proxy would.
     *
     * @param list<list<int|string>> $commands
     * @return list<mixed>
     */
    private function runOnMaster(#[SensitiveParameter] array $commands): array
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
        $confirmS = $settings->confirmTimeoutMs / 1000;
        try {
            $replies = $this->client->run($commands, $settings->database, $settings->readTimeout, $confirmS, repeat: false);
            self::$server = self::$recordsServer ? (string) $this->client->address()?->host : '';

            return $replies;
        } catch (MasterUnavailable $failure) {
            throw new Unavailable($failure->getMessage(), $failure->isPassing ? self::RETRY_AFTER_DISCONNECT_S : null);
        } catch (CommandFailed $failure) {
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
            ...(self::$recordsServer ? [self::CLIENT_INFO] : []),
        ];
    }

    /**
     * @param list<list<int|string>> $commands
     * @return array<mixed>
     */
    private function send(#[SensitiveParameter] array $commands): array
    {
        $redis = $this->redis ??= $this->connect();
        // The timeout applies to each reply, so all of them together take no longer than it.
        $redis->setOption(Redis::OPT_READ_TIMEOUT, $this->settings->readTimeout / count($commands));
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
        $options = [$settings->connectTimeout, null, 0, $settings->readTimeout];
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
    private function unavailable(string $message): Unavailable
    {
        $server = "{$this->settings->address}:{$this->settings->port}";
        $code = strtok($message, ' ') ?: '';
        if (preg_match('/^[A-Z]{3,}$/', $code)) {
            $isTemporary = in_array($code, self::TEMPORARY_ERRORS, true);

            return new Unavailable("{$server} answers {$code}", $isTemporary ? self::RETRY_AFTER_ERROR_S : null);
        }

        return new Unavailable(
            "{$server}: {$this->settings->password->mask($message)}",
            self::RETRY_AFTER_DISCONNECT_S,
        );
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Load;

use Redis;
use RedisException;
use RedisSentinel;

/**
 * Writes with phpredis as a page does: for each write it asks the Sentinels for the master and connects anew.
 * All timeouts are explicit, because PHP's default is one minute.
 */
final class Writer
{
    private const SILENCE_S = 15.0;
    private const TIMEOUT_S = 1.0;
    private const EXPIRE_S = 3600;
    private const CA = '/etc/redis-ha/tls/ca.crt';
    private const TICK_US = 20_000;
    /** @var ?array<string, mixed> */
    private ?array $orders = null;
    private float $due = 0.0;
    private int $number = 0;

    public function __construct(private readonly Channel $channel)
    {
    }

    /** @return array<string, string> */
    public static function versions(): array
    {
        return ['client' => 'phpredis ' . phpversion('redis'), 'runtime' => 'PHP ' . PHP_VERSION];
    }

    /** Return the exit status. */
    public function run(): int
    {
        while (true) {
            $this->wait();
            if (!$this->channel->isOpen) {
                return 0;
            }
            if (Channel::now() - $this->channel->lastInputAt > self::SILENCE_S) {
                return 1; // the drill has ended without closing the channel
            }
            if ($this->orders !== null && Channel::now() >= $this->due) {
                $this->due = max($this->due + 1 / $this->orders['rate_per_s'], Channel::now());
                $this->write();
            }
        }
    }

    /** Wait until orders arrive or the next write is due. */
    private function wait(): void
    {
        $pause = $this->orders === null ? self::TICK_US : (int) (1e6 * ($this->due - Channel::now()));
        $read = [$this->channel->input];
        $none = null;
        if (@stream_select($read, $none, $none, 0, max(0, min($pause, self::TICK_US))) > 0) {
            $this->orders = $this->channel->receive() ?? $this->orders;
        }
    }

    private function write(): void
    {
        $key = "{$this->orders['prefix']}:{$this->orders['client']}:{$this->number}";
        $this->number++;
        $startedAt = Channel::now();
        [$outcome, $node, $error] = $this->set($key);
        $this->channel->send([$this->orders['client'], $key, $startedAt, Channel::now(), $outcome, $node, $error]);
    }

    /** @return array{string, string, string} outcome, address of the node, error */
    private function set(string $key): array
    {
        $master = $this->master();
        if ($master === null) {
            return ['failed', '', 'no master'];
        }
        [$host, $port] = $master;
        $redis = new Redis();
        try {
            $options = [self::TIMEOUT_S, null, 0, self::TIMEOUT_S, ...$this->context($host)];
            $redis->connect($this->scheme() . $host, (int) $port, ...$options);
            $redis->auth($this->login('redis_password'));
            if ($redis->set($key, $key, ['EX' => self::EXPIRE_S])) {
                return ['acknowledged', $host, ''];
            }
            $error = (string) $redis->getLastError();
        } catch (RedisException $exception) {
            $error = $exception->getMessage();
        }
        $isReply = preg_match('/^[A-Z]{3,} /', $error) === 1;

        return [$isReply ? 'failed' : 'indeterminate', $host, $error === '' ? 'no answer' : $error];
    }

    /** @return ?array{string, string} host and port of the master, from the first Sentinel that answers */
    private function master(): ?array
    {
        foreach ($this->orders['sentinels'] as [$host, $port]) {
            try {
                $address = $this->sentinel($host, $port)->getMasterAddrByName($this->orders['master_name']);
            } catch (RedisException) {
                continue;
            }
            if (is_array($address)) {
                return [(string) $address[0], (string) $address[1]];
            }
        }

        return null;
    }

    /** @return string|array{string, string} a password, after the ACL user if there is one */
    private function login(string $password): string|array
    {
        $user = $this->orders['user'] ?? '';

        return $user === '' ? $this->orders[$password] : [$user, $this->orders[$password]];
    }

    private function scheme(): string
    {
        return ($this->orders['trusted'] ?? '') === '' ? '' : 'tls://';
    }

    /** @return list<array<string, array<string, string>>> the last argument of a connection with TLS */
    private function context(string $host): array
    {
        return $this->scheme() === '' ? [] : [['stream' => self::tls($host)]];
    }

    /** @return array<string, string> without the name, PHP compares an IPv6 address with its brackets */
    private static function tls(string $host): array
    {
        return ['cafile' => self::CA, 'peer_name' => $host];
    }

    private function sentinel(string $host, int $port): RedisSentinel
    {
        $password = $this->login('sentinel_password');
        if (version_compare((string) phpversion('redis'), '6.0.0', '<')) {
            $host = $this->scheme() . $host;

            return new RedisSentinel($host, $port, self::TIMEOUT_S, null, 0, self::TIMEOUT_S, $password);
        }

        return new RedisSentinel([
            'host' => $this->scheme() . $host,
            'port' => $port,
            'connectTimeout' => self::TIMEOUT_S,
            'readTimeout' => self::TIMEOUT_S,
            'auth' => $password,
        ] + ($this->scheme() === '' ? [] : ['ssl' => self::tls($host)]));
    }
}

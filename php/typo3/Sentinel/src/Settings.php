<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use InvalidArgumentException;
use SensitiveParameter;

/**
 * Where Redis is and how long to wait for it.
 *
 * @phpstan-type ServerSettings array{
 *     sentinels?: list<string>|string, master?: string, server?: string, user?: string, password?: string,
 *     sentinelUser?: string, sentinelPassword?: string, tls?: array<string, mixed>|bool, connectTimeoutS?: float,
 *     readTimeoutS?: float, addressLifetimeS?: float, pauseS?: float, failoverWaitS?: float, persistent?: bool
 * }
 */
final class Settings
{
    private const SENTINEL_PORT = 26379;
    private const REDIS_PORT = 6379;

    /** @var list<Address> */
    public readonly array $sentinels;
    public readonly ?Address $server;
    public readonly Login $login;
    public readonly Login $sentinelLogin;

    /**
     * @param list<string>|string $sentinels their addresses, as a list or separated by commas
     * @param string $master the name of the master in sentinel.conf
     * @param string $server the address of a single Redis, instead of Sentinels
     * @param array<string, mixed>|bool $tls false for no TLS; PHP's SSL context options, such as `cafile`. With
     *     `'optional' => true` servers without TLS are accepted too, while a set changes to TLS or back
     * @param float $connectTimeoutS limit for a connection and for each reply of a Sentinel; a TLS handshake gets 0.4 s more
     * @param float $readTimeoutS limit for the replies of Redis
     * @param float $addressLifetimeS how long processes use the address of the master before they ask again
     * @param float $pauseS the time before the client retries a server that did not answer
     * @param float $failoverWaitS how long calls with `Client::$deadline` wait for a new master and its replicas
     * @param bool $persistent keep the connections to the master and to a Sentinel for the next request of this process
     * @throws InvalidArgumentException a value is wrong
     */
    public function __construct(
        array|string $sentinels = [],
        public readonly string $master = 'mymaster',
        string $server = '',
        string $user = '',
        #[SensitiveParameter]
        string $password = '',
        string $sentinelUser = '',
        #[SensitiveParameter]
        string $sentinelPassword = '',
        public readonly array|bool $tls = false,
        public readonly float $connectTimeoutS = 0.2,
        public readonly float $readTimeoutS = 0.4,
        public readonly float $addressLifetimeS = 1.0,
        public readonly float $pauseS = 1.0,
        public readonly float $failoverWaitS = 7.25,
        public readonly bool $persistent = false,
    ) {
        $listed = is_array($sentinels) ? $sentinels : explode(',', $sentinels);
        $texts = array_filter(array_map('trim', $listed), static fn (string $text): bool => $text !== '');
        if (($texts === []) === ($server === '')) {
            throw new InvalidArgumentException('set either `sentinels` or `server`');
        }
        $this->sentinels = array_map(
            static fn (string $text): Address => Address::parse($text, self::SENTINEL_PORT),
            array_values($texts),
        );
        $this->server = $server === '' ? null : Address::parse($server, self::REDIS_PORT);
        foreach (['connectTimeoutS', 'readTimeoutS'] as $name) {
            if ($this->{$name} <= 0) {
                throw new InvalidArgumentException("`{$name}` must be more than 0");
            }
        }
        $this->login = new Login($user, new Secret($password));
        $this->sentinelLogin = new Login($sentinelUser, new Secret($sentinelPassword));
    }

    /** @return array<string, mixed>|null PHP's SSL context options; null without TLS */
    public function tlsOptions(): ?array
    {
        return match ($this->tls) {
            false => null,
            true => [],
            default => $this->tls,
        };
    }

    /** Return the name under which processes share what they know about these servers. */
    public function id(): string
    {
        return md5(implode(',', [...$this->sentinels, $this->server, $this->master]));
    }

    /** Return the name under which processes share failures. Their cause may be one site's settings. */
    public function clientId(): string
    {
        // Other sites can read APCu, so this digest is too short to confirm a guessed password.
        $secrets = substr(md5(serialize([$this->login->command(), $this->sentinelLogin->command(), $this->tls])), 0, 4);

        return "{$this->id()} {$secrets} {$this->connectTimeoutS} {$this->readTimeoutS}";
    }
}

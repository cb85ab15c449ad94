<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

use RedisHa\Sentinel\Client;
use RedisHa\Typo3Sentinel\Clients;
use TYPO3\CMS\Core\Cache\Backend\RedisBackend;
use TYPO3\CMS\Core\Session\Backend\RedisSessionBackend;

/** A cache, the sessions or the locks of a site, with their class and options. */
final class Part
{
    public const LOCKS = 'B13\DistributedLocks\RedisLockingStrategy';
    /** The classes of the extension `redis_sentinel`. */
    public const EXTENSION_CLASSES = [
        'cache' => 'RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend',
        'session' => 'RedisHa\Typo3Sentinel\Session\RedisSentinelSessions',
        'lock' => 'RedisHa\Typo3Sentinel\Locking\RedisSentinelLock',
    ];
    private const CORE_CLASSES = [
        'cache' => RedisBackend::class,
        'session' => RedisSessionBackend::class,
        'lock' => self::LOCKS,
    ];
    private const FIRST_VERSION_WITH_USERS = 14;
    private const NAMES = '/redis|valkey|keydb|keyvalue|dragonfly/i';
    private const OTHER_SERVERS = '/memcache|couchbase|elastic|mongo|solr|varnish/i';
    private const OPTIONS = '/^(host|hostname|port|sentinel.*|predis|redis.*|dsn|socket|nodes)$/i';

    /** Options that are reported with their value. Of all others only the type is reported. */
    private const PUBLIC_OPTIONS = [
        'hostname', 'port', 'database', 'username', 'persistentConnection', 'connectionTimeout', 'compression',
        'compressionLevel', 'defaultLifetime', 'keyPrefix', 'ttl', 'priority', 'disabled',
    ];

    public readonly string $backend;
    /** @var array<string, mixed> */
    public readonly array $options;
    /** The connection of the extension `redis_sentinel`; null for other classes. */
    public readonly ?Client $client;

    /**
     * @param array<string, mixed> $options
     * @param array<string, mixed> $beside the settings beside the table `options`
     */
    public function __construct(
        public readonly string $kind,
        string $name,
        string $backend,
        #[\SensitiveParameter] array $options,
        #[\SensitiveParameter] private readonly array $beside = [],
    ) {
        $this->backend = ltrim($backend, '\\');
        // Sessions of backend and frontend have the same servers.
        $part = $kind === 'cache' ? $name : "{$kind}s";
        $this->client = $this->origin() === 'extension' ? Clients::fromOptions($options, $part) : null;
        $this->options = ($this->client === null ? [] : self::servers($this->client)) + $options;
    }

    /** @return array<string, mixed> the servers of the extension as options, which `Setup::apply()` keeps out of them */
    private static function servers(Client $client): array
    {
        $settings = $client->settings;
        return [
            'hostname' => (string)($settings->server ?? "$settings->master at {$settings->sentinels[0]}"),
            'port' => 0,
            'password' => $settings->login->password->reveal(),
            'sentinels' => [...array_map('strval', $settings->sentinels), $settings->sentinelLogin->password->reveal()],
        ];
    }

    /** Return whether it uses Redis, as its class, its parent class or its options show. */
    public function isRedis(): bool
    {
        if (in_array($this->origin(), ['core', 'extends', 'extension'], true)) {
            return true;
        }
        $isOfCore = str_starts_with($this->backend, 'TYPO3\CMS\\') && !str_contains($this->backend, 'Redis');
        if ($isOfCore || preg_match(self::OTHER_SERVERS, $this->backend)) {
            return false;
        }
        return preg_match(self::NAMES, $this->backend) || preg_grep(self::OPTIONS, array_keys($this->options)) !== [];
    }

    /** Return `core`, `extends` for a subclass of core's, `extension`, `other`, or `unknown` for a missing class. */
    public function origin(): string
    {
        $core = self::CORE_CLASSES[$this->kind];
        // A class without a namespace is core's: its `use` was forgotten.
        if ($this->backend === $core || str_ends_with($core, "\\$this->backend")) {
            return 'core';
        }
        try {
            $exists = class_exists($this->backend);
        } catch (\Error) { // a parent class is missing
            return 'unknown';
        }
        return match (true) {
            !$exists => 'unknown',
            is_subclass_of($this->backend, $core) => 'extends',
            is_a($this->backend, self::EXTENSION_CLASSES[$this->kind], true) => 'extension',
            default => 'other',
        };
    }

    /** Return whether it connects to the configured server. A Sentinel client connects to another one. */
    public function isDirect(): bool
    {
        $isKnown = in_array($this->origin(), ['core', 'extends'], true) || $this->kind === 'lock';
        return $isKnown && preg_grep('/sentinel/i', array_keys($this->options)) === [];
    }

    /** @return array<string, mixed> the options that its class uses for its server */
    public function serverOptions(?string $version): array
    {
        $options = $this->options;
        if ($this->kind === 'lock') {
            // b13/distributed-locks converts the password to a string.
            $options['password'] = is_array($options['password'] ?? '') ? 'Array' : $options['password'] ?? '';
        } elseif ($version !== null && (int)$version < self::FIRST_VERSION_WITH_USERS) {
            unset($options['username']);
        }
        return $options;
    }

    /** @return list<string> a command that its class could use to write a key, with a lifetime of 0 s */
    public function write(string $key): array
    {
        $prefix = (string)($this->options['keyPrefix'] ?? '');
        return match ($this->kind) {
            'cache' => ['SETEX', "{$prefix}identData:$key", '0', ''],
            'session' => ['SET', "{$prefix}typo3_ses_$key", '', 'EX', '0'],
            'lock' => ['SET', "$key:lock:name:$key", '', 'EX', '0'],
        };
    }

    /** @return array<string, mixed> */
    public function report(Variables $variables): array
    {
        $options = [];
        foreach ($this->options as $name => $value) {
            $options[(string)$name] = [
                'kind' => get_debug_type($value),
                'empty' => $value === '' || $value === [],
                'variables' => $variables->usedIn($value),
            ];
            if (in_array((string)$name, self::PUBLIC_OPTIONS, true) && is_scalar($value)) {
                $options[(string)$name]['value'] = $value;
            }
        }
        $names = ['password', ...self::PUBLIC_OPTIONS];
        return [
            'backend' => $this->backend,
            'frontend' => ltrim((string)($this->beside['frontend'] ?? ''), '\\'),
            'misplaced' => array_values(array_intersect(array_keys($this->beside), $names)),
            'origin' => $this->origin(),
            'direct' => $this->isDirect(),
            'options' => $options,
        ];
    }
}

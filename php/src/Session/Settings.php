<?php

declare(strict_types=1);

namespace RedisHa\Session;

use RedisHa\Sentinel\Secret;
use RedisHa\Sentinel\System;
use RedisHa\Unavailable;

/** The address of Redis, and the timeouts and key prefixes of sessions: a JSON file that only the pool can read. */
final class Settings
{
    private const VARIABLE = 'REDIS_HA_SESSIONS';
    private const PATH = '/etc/redis-ha/web/sessions.json';
    /** The role `proxy` installs this file beside `prepend.php`, with the settings that all sites share. */
    private const INSTALLED_DEFAULTS = 'defaults.json';
    private const DEFAULTS = [
        'user' => '',
        'prefix' => 'session:',
        'lock_prefix' => 'session-lock:',
        'connect_timeout_s' => 0.5,
        'read_timeout_s' => 10.0,
        'lock_wait_s' => 10.0,
        'lock_lifetime_s' => 30.0,
        'confirm_replicas' => 1,
        'confirm_timeout_ms' => 200,
        'sentinels' => '',
        'master' => 'mymaster',
        'sentinel_user' => '',
        'sentinel_password' => '',
        'ca' => '',
        'tls_optional' => false,
    ];
    private const REQUIRED = ['address', 'port', 'password', 'database'];

    private static ?string $sitePath = null;

    /**
     * @param string $sentinels their addresses, separated by commas; empty for the server at `address`
     * @param string $ca the file with the CA of a server with TLS; empty without TLS
     * @param bool $isTlsOptional with Sentinels: servers without TLS are accepted too, while they change
     */
    private function __construct(
        public readonly string $address,
        public readonly int $port,
        public readonly string $user,
        public readonly Secret $password,
        public readonly int $database,
        public readonly string $prefix,
        public readonly string $lockPrefix,
        public readonly float $connectTimeout,
        public readonly float $readTimeout,
        public readonly float $lockWait,
        public readonly float $lockLifetime,
        public readonly int $confirmReplicas,
        public readonly int $confirmTimeoutMs,
        public readonly string $sentinels,
        public readonly string $master,
        public readonly string $sentinelUser,
        public readonly Secret $sentinelPassword,
        public readonly string $ca,
        public readonly bool $isTlsOptional,
    ) {
    }

    /** Use the JSON file in `session.save_path`, if it names one. The application may change that setting later. */
    public static function useSavePath(): void
    {
        $path = (string) System::setting('session.save_path');
        self::$sitePath = str_ends_with($path, '.json') ? $path : null;
    }

    /** Return the path of the file. The role `web` installs the other settings of PHP in the same folder. */
    public static function path(): string
    {
        $path = function_exists('getenv') ? getenv(self::VARIABLE) : $_SERVER[self::VARIABLE] ?? '';

        return self::$sitePath ?? ($path ?: self::PATH);
    }

    /** @throws Unavailable the file cannot be read, or a required key is missing */
    public static function read(): self
    {
        $path = self::path();
        $defaults = dirname(__DIR__, 2) . '/' . self::INSTALLED_DEFAULTS;
        $content = self::readJson($path) + (is_file($defaults) ? self::readJson($defaults) : []);
        $content['sentinels'] = implode(',', (array) ($content['sentinels'] ?? []));
        $values = array_filter($content, is_scalar(...)) + self::DEFAULTS;
        $values += $values['sentinels'] === '' ? [] : ['address' => '', 'port' => 0];
        foreach (self::REQUIRED as $key) {
            $values[$key] ?? throw new Unavailable("the session settings have no `{$key}`: {$path}");
        }

        return new self(
            (string) $values['address'],
            (int) $values['port'],
            (string) $values['user'],
            new Secret((string) $values['password']),
            (int) $values['database'],
            (string) $values['prefix'],
            (string) $values['lock_prefix'],
            (float) $values['connect_timeout_s'],
            (float) $values['read_timeout_s'],
            (float) $values['lock_wait_s'],
            (float) $values['lock_lifetime_s'],
            (int) $values['confirm_replicas'],
            (int) $values['confirm_timeout_ms'],
            (string) $values['sentinels'],
            (string) $values['master'],
            (string) $values['sentinel_user'],
            new Secret((string) $values['sentinel_password']),
            (string) $values['ca'],
            $values['tls_optional'] === true,
        );
    }

    /** Return the same settings with one time limit for connecting, reading and locking. */
    public function withTimeout(float $seconds): self
    {
        return $this->with(['connectTimeout' => $seconds, 'readTimeout' => $seconds, 'lockWait' => $seconds]);
    }

    /** Return the settings for another server with the same login. */
    public function withServer(string $address, int $port, string $ca): self
    {
        return $this->with(['address' => $address, 'port' => $port, 'ca' => $ca, 'sentinels' => '']);
    }

    public function withDatabase(int $database): self
    {
        return $this->with(['database' => $database]);
    }

    /** @return array<mixed> */
    private static function readJson(string $path): array
    {
        $text = is_readable($path) ? file_get_contents($path) : false;
        if ($text === false) {
            throw new Unavailable("the session settings cannot be read: {$path}");
        }
        $content = json_decode($text, true);
        if (!is_array($content)) {
            throw new Unavailable("the session settings are not valid JSON: {$path}");
        }

        return $content;
    }

    /** @param array<string, mixed> $changes */
    private function with(array $changes): self
    {
        return new self(...[...get_object_vars($this), ...$changes]);
    }
}

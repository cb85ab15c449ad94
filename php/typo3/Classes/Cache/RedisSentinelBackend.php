<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Cache;

use InvalidArgumentException;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Generations;
use RedisHa\Typo3Sentinel\Setup;
use SensitiveParameter;
use Stringable;
use TYPO3\CMS\Core\Cache\Backend\AbstractBackend;
use TYPO3\CMS\Core\Cache\Backend\TaggableBackendInterface;
use TYPO3\CMS\Core\Cache\Exception;
use TYPO3\CMS\Core\Cache\Exception\InvalidDataException;
use TYPO3\CMS\Core\Cache\Frontend\FrontendInterface;

/** A cache in Redis. Options, keys and error codes are those of TYPO3's own Redis backend. */
class RedisSentinelBackend extends AbstractBackend implements TaggableBackendInterface
{
    /** Every entry expires, or Redis could not evict it. */
    private const LONGEST_LIFETIME_S = 31_536_000;

    /** @var array<string, mixed> */
    private array $server = [];
    private int $database = 0;
    private string $keyPrefix = '';
    private bool $compression = false;
    private int $compressionLevel = -1;
    private ?Entries $entries = null;

    /** TYPO3 constructs all caches to flush some of them. So the connection is opened at first use. */
    public function initializeObject(): void
    {
    }

    public function setCache(FrontendInterface $cache): void
    {
        $identifier = $cache->getIdentifier();
        if (isset(Setup::NOT_IN_REDIS[$identifier])) {
            $reason = Setup::NOT_IN_REDIS[$identifier];
            throw new Exception("The cache `{$identifier}` cannot be in Redis: {$reason}", 1766577600);
        }
        parent::setCache($cache);
    }

    /** @param array<mixed> $tags */
    public function set($entryIdentifier, $data, array $tags = [], $lifetime = null): void
    {
        $identifier = $this->text($entryIdentifier, 'identifier', 1377006651);
        if (!is_string($data)) {
            throw new InvalidDataException('The data must be a string, not ' . get_debug_type($data) . '.', 1279469941);
        }
        $lifetime ??= $this->defaultLifetime;
        // TypoScript gives numbers as text, and TYPO3's database backend takes them.
        if (!is_numeric($lifetime)) {
            throw new InvalidArgumentException('The lifetime must be a number or null.', 1279488008);
        }
        if ($lifetime < 0) {
            throw new InvalidArgumentException('The lifetime must not be negative.', 1279487573);
        }
        $seconds = (int) ceil((float) $lifetime) ?: self::LONGEST_LIFETIME_S;
        $stored = $this->compression ? (string) gzcompress($data, $this->compressionLevel) : $data;
        $this->entries()->set($identifier, $stored, $this->texts($tags), $seconds);
    }

    public function get($entryIdentifier): mixed
    {
        $stored = $this->entries()->get($this->text($entryIdentifier, 'identifier', 1377006652));

        // An entry from before compression was switched on counts as missing.
        return $this->compression && $stored !== false && $stored !== '' ? @gzuncompress($stored) : $stored;
    }

    public function has($entryIdentifier): bool
    {
        return $this->entries()->has($this->text($entryIdentifier, 'identifier', 1377006653));
    }

    public function remove($entryIdentifier): bool
    {
        return $this->entries()->remove($this->text($entryIdentifier, 'identifier', 1377006654));
    }

    /** @return list<string> */
    public function findIdentifiersByTag($tag): array
    {
        return $this->entries()->identifiers($this->text($tag, 'tag', 1377006655));
    }

    public function flush(): void
    {
        $this->entries()->flush();
    }

    public function flushByTag($tag): void
    {
        $this->flushByTags([$this->text($tag, 'tag', 1377006656)]);
    }

    /** @param array<mixed> $tags */
    public function flushByTags(array $tags): void
    {
        $this->entries()->flushByTags($this->texts($tags));
    }

    public function collectGarbage(): void
    {
        $this->entries()->collectGarbage(Setup::sitePrefix($this->cacheIdentifier));
    }

    protected function setDatabase(mixed $database): void
    {
        if (!is_int($database)) {
            throw new InvalidArgumentException('The database must be an integer.', 1279763057);
        }
        if ($database < 0) {
            throw new InvalidArgumentException('The database must not be negative.', 1279763534);
        }
        $this->database = $database;
    }

    protected function setCompression(mixed $compression): void
    {
        if (!is_bool($compression)) {
            throw new InvalidArgumentException('`compression` must be true or false.', 1289679153);
        }
        $this->compression = $compression;
    }

    protected function setCompressionLevel(mixed $compressionLevel): void
    {
        if (!is_int($compressionLevel)) {
            throw new InvalidArgumentException('`compressionLevel` must be an integer.', 1289679154);
        }
        if ($compressionLevel < -1 || $compressionLevel > 9) {
            throw new InvalidArgumentException('`compressionLevel` must be between -1 and 9.', 1289679155);
        }
        $this->compressionLevel = $compressionLevel;
    }

    /** TYPO3's own backend has this option. Here the time limits are settings of the servers. */
    protected function setConnectionTimeout(mixed $connectionTimeout): void
    {
        if (!is_int($connectionTimeout)) {
            throw new InvalidArgumentException('`connectionTimeout` must be an integer.', 1487849315);
        }
        if ($connectionTimeout < 0) {
            throw new InvalidArgumentException('`connectionTimeout` must not be negative.', 1487849326);
        }
    }

    /** TYPO3's own backend has this option. Here `persistent` is a setting of the servers. */
    protected function setPersistentConnection(mixed $persistentConnection): void
    {
    }

    protected function setKeyPrefix(string $keyPrefix): void
    {
        $this->keyPrefix = $keyPrefix;
    }

    protected function setHostname(string $hostname): void
    {
        $this->server['hostname'] = $hostname;
    }

    protected function setPort(int|string $port): void
    {
        $this->server['port'] = $port;
    }

    /** @param list<string>|string $sentinels */
    protected function setSentinels(array|string $sentinels): void
    {
        $this->server['sentinels'] = $sentinels;
    }

    protected function setMaster(string $master): void
    {
        $this->server['master'] = $master;
    }

    /** @param array<string, mixed>|bool $tls */
    protected function setTls(array|bool $tls): void
    {
        $this->server['tls'] = $tls;
    }

    protected function setUsername(string $username): void
    {
        $this->server['username'] = $username;
    }

    /** @param array<string>|string|null $password with TYPO3 12 and 13 a user and its password */
    protected function setPassword(#[SensitiveParameter] array|string|null $password): void
    {
        $this->server['password'] = $password;
    }

    /**
     * @param array<mixed> $values
     * @return list<string>
     */
    private function texts(array $values): array
    {
        return array_values(array_unique(array_map(fn (mixed $tag): string => $this->text($tag, 'tag', 1377006656), $values)));
    }

    private function text(mixed $value, string $name, int $code): string
    {
        if (!is_scalar($value) && !$value instanceof Stringable) {
            throw new InvalidArgumentException("The {$name} must be a string, not " . get_debug_type($value) . '.', $code);
        }

        return (string) $value;
    }

    private function entries(): Entries
    {
        return $this->entries ??= new Entries(
            $this->cacheIdentifier,
            Clients::fromOptions($this->server, $this->cacheIdentifier),
            $this->database,
            $this->keyPrefix,
            Generations::instance(),
            Request::present(),
            fn (string $message) => $this->logger?->error($message),
            // Without Setup::apply() this is a mere replacement for TYPO3's own backend, and passes its tests.
            flushesLikeCore: !Clients::hasSite(),
        );
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Watch;

use RedisHa\Page\Settings as Page;
use RedisHa\Session\Settings as RedisSettings;
use RedisHa\Unavailable;

/** The settings of the watcher: how to reach the master and each node, and the site whose caches it flushes. */
final class Settings
{
    private const REQUIRED = ['site', 'php', 'database', 'mark'];

    /**
     * @param RedisSettings $master the way through the proxy
     * @param array<string, string> $nodes names of nodes by ADDRESS:PORT
     * @param string $site the folder of the site
     * @param string $php the PHP program for the command line
     * @param int $database the database of the cache `pages`
     * @param string $prefix the prefix of its keys
     * @param string $masterFile the file of `KnownMaster`
     * @param string $digest the digest of the files of the role `web`, when they were read
     */
    private function __construct(
        public readonly RedisSettings $master,
        public readonly array $nodes,
        private readonly string $ca,
        public readonly string $site,
        public readonly string $php,
        public readonly int $database,
        public readonly string $prefix,
        public readonly string $masterFile,
        private readonly string $digest,
    ) {
    }

    /**
     * Read the file of the watcher, and those that the role `web` installs.
     *
     * @param float $timeout for answers of Redis, in seconds
     * @throws Unavailable one of the files cannot be read
     */
    public static function read(string $path, float $timeout): self
    {
        $content = json_decode(is_readable($path) ? (string) file_get_contents($path) : '', true);
        if (!is_array($content) || array_diff(self::REQUIRED, array_keys($content)) !== []) {
            throw new Unavailable("the settings of the watcher cannot be read: {$path}");
        }
        $digest = self::currentDigest(); // first, so that a change in between is noticed
        $page = Page::read($timeout);

        return new self(
            $page->redis,
            $page->nodes,
            $page->ca,
            (string) $content['site'],
            (string) $content['php'],
            (int) $content['database'],
            (string) ($content['prefix'] ?? ''),
            (string) $content['mark'],
            $digest,
        );
    }

    /** Return whether the files of the role `web` have changed since they were read. */
    public function isOutdated(): bool
    {
        return self::currentDigest() !== $this->digest;
    }

    private static function currentDigest(): string
    {
        return hash('sha256', @file_get_contents(RedisSettings::path()) . @file_get_contents(Page::path()));
    }

    /** Return the settings for a direct connection to a node. */
    public function node(string $address): RedisSettings
    {
        $colon = (int) strrpos($address, ':');

        return $this->master->withServer(substr($address, 0, $colon), (int) substr($address, $colon + 1), $this->ca);
    }

    public function name(string $address): string
    {
        return $this->nodes[$address] ?? $address;
    }
}

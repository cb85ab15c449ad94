<?php

declare(strict_types=1);

namespace RedisHa\Page;

use RedisHa\Session\Settings as RedisSettings;
use RedisHa\Unavailable;

/** The settings of the page: the address of the master, the proxy's status page, the names of the nodes. */
final class Settings
{
    /**
     * @param RedisSettings $redis the settings of sessions, with a shorter timeout
     * @param string $statusUrl the proxy's status page, as CSV
     * @param string $web the name of this node
     * @param array<string, string> $nodes names of nodes by ADDRESS:PORT
     * @param string $ca the file with the CA of the nodes; empty without TLS
     * @param float $deadline how long other pages wait for their session, in seconds
     */
    private function __construct(
        public readonly RedisSettings $redis,
        public readonly string $statusUrl,
        public readonly string $web,
        public readonly array $nodes,
        public readonly string $ca,
        public readonly float $deadline,
    ) {
    }

    public static function path(): string
    {
        return dirname(RedisSettings::path()) . '/page.json';
    }

    /**
     * Read the files that the role `web` installs.
     *
     * @param float $timeout for answers of the master, in seconds
     * @throws Unavailable one of the files cannot be read
     */
    public static function read(float $timeout): self
    {
        $path = self::path();
        $content = json_decode(is_readable($path) ? (string) file_get_contents($path) : '', true);
        if (!is_array($content)) {
            throw new Unavailable("the settings of the page cannot be read: {$path}");
        }
        $sessions = RedisSettings::read();

        return new self(
            $sessions->withTimeout($timeout),
            (string) $content['status'],
            (string) $content['web'],
            (array) $content['nodes'],
            (string) ($content['ca'] ?? ''),
            $sessions->readTimeout,
        );
    }
}

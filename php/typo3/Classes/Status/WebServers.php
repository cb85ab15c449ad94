<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\Memory;
use RedisHa\Typo3Sentinel\Registry;
use RedisHa\Typo3Sentinel\Setup;
use RuntimeException;

/**
 * Finds web servers whose keys have other prefixes or databases. They miss each other's flushes, sessions or locks.
 *
 * Each web server notes its places in the site's database, because that is all that they are sure to share.
 *
 * @phpstan-type Note array{time: int, places: array<string, string>}
 */
final class WebServers
{
    private const NAMESPACE = 'redis_sentinel_servers';
    private const PERIOD_S = 60;
    /** A web server without a request for this time counts as gone. */
    private const GONE_S = 300;

    public function __construct(private readonly Registry $registry = new Registry(self::NAMESPACE))
    {
    }

    /** Have a web request note the places of its server, once a minute and after its response. */
    public static function announce(): void
    {
        if (PHP_SAPI === 'cli' || Setup::places() === []) {
            return;
        }
        $memory = new Memory('redis-sentinel announced ');
        if ($memory->isShared && $memory->add(md5(__DIR__ . serialize(Setup::places())), true, self::PERIOD_S)) {
            AfterResponse::run(self::noteThisServer(...));
        }
    }

    /**
     * @param array<string, string> $places those of this process, by part
     * @return list<Line> the web servers that have others
     */
    public function lines(array $places): array
    {
        try {
            $notes = array_filter(array_map(self::parse(...), $this->registry->read()));
        } catch (RuntimeException $failure) {
            return [new Line('Web servers', 'not compared', "no database: {$failure->getMessage()}")];
        }
        $lines = [];
        foreach ($notes as $server => ['time' => $time, 'places' => $theirs]) {
            $part = array_key_first(array_diff_assoc($theirs, $places) + array_diff_assoc($places, $theirs));
            if ($part !== null) {
                [$there, $here] = [$theirs[$part] ?? 'not in Redis', $places[$part] ?? 'not in Redis'];
                $remark = "here: {$here}; give all the same settings (noted " . (time() - $time) . ' s ago)';
                $lines[] = new Line("Web server {$server}", "{$part}: {$there}", $remark, false);
            }
        }

        return $lines ?: [new Line('Web servers', (string) count($notes), 'with these prefixes and databases')];
    }

    private static function noteThisServer(): void
    {
        $port = $_SERVER['SERVER_PORT'] ?? null;
        try {
            (new self())->note(gethostname() . (is_numeric($port) ? ":{$port}" : ''), Setup::places());
        } catch (RuntimeException $failure) {
            error_log("`redis:status` cannot compare this web server with others: no database: {$failure->getMessage()}");
        }
    }

    /** @param array<string, string> $places */
    private function note(string $server, array $places): void
    {
        $texts = $this->registry->read();
        $note = (string) json_encode(['time' => time(), 'places' => $places], JSON_INVALID_UTF8_SUBSTITUTE);
        $this->registry->replace($server, $texts[$server] ?? null, $note);
        foreach ($texts as $other => $text) {
            if ($other !== $server && self::parse($text) === null) {
                $this->registry->remove($other);
            }
        }
    }

    /** @return Note|null null if its web server is gone */
    private static function parse(string $text): ?array
    {
        /** @var Note|null $note */
        $note = json_decode($text, true);

        return $note !== null && time() - $note['time'] < self::GONE_S ? $note : null;
    }
}

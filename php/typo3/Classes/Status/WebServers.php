<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\System;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Registry;
use RedisHa\Typo3Sentinel\Setup;
use RuntimeException;
use TYPO3\CMS\Core\Core\Environment;

/**
 * Finds web servers whose keys have other prefixes or databases. They miss each other's flushes, sessions or locks.
 *
 * Each web server notes its places in the site's database, because that is all that they are sure to share.
 *
 * @phpstan-type Note array{time: int, places: array<string, string>, database?: string}
 */
final class WebServers
{
    public const NAMESPACE = 'redis_sentinel_servers';
    private const PERIOD_S = 60;
    /** A web server without a request for this time counts as gone. */
    private const GONE_S = 300;

    public function __construct(private readonly Registry $registry = new Registry(self::NAMESPACE))
    {
    }

    /** Have a web request note the places of its server and a token of its site, once a minute and after its response. */
    public static function announce(): void
    {
        if (PHP_SAPI !== 'cli' && Setup::places() !== [] && self::isDue()) {
            AfterResponse::run(self::noteThisServer(...));
        }
    }

    /** @throws RuntimeException there is no database */
    public function count(): int
    {
        return count($this->notes());
    }

    /**
     * @param array<string, string> $places the places of this process, by part
     * @return list<Line> the web servers that have others
     */
    public function lines(array $places): array
    {
        try {
            $notes = $this->notes();
        } catch (RuntimeException $failure) {
            return [new Line('Web servers', 'not compared', "no database: {$failure->getMessage()}")];
        }
        if ($notes === []) {
            $remark = 'request a page, and repeat this: if none appears, the web server does not use Redis';

            return [new Line('Web servers', 'none seen in ' . self::GONE_S / 60 . ' minutes', $remark)];
        }
        $lines = [];
        foreach ($notes as $server => ['time' => $time, 'places' => $theirs]) {
            $part = array_key_first(array_diff_assoc($theirs, $places) + array_diff_assoc($places, $theirs));
            if ($part !== null) {
                [$there, $here] = [$theirs[$part] ?? 'not in Redis', $places[$part] ?? 'not in Redis'];
                $remark = "here: {$here}; give all the same settings, unless this site is a fresh copy";
                $remark .= ' (noted ' . (time() - $time) . ' s ago)';
                $lines[] = new Line("Web server {$server}", "{$part}: {$there}", $remark, false);
            }
        }

        return $lines ?: [new Line('Web servers', (string) count($notes), 'with these prefixes and databases')];
    }

    /** @return array<string, Note> without those that a dump has brought from another database */
    private function notes(): array
    {
        $own = self::databaseName();

        return array_filter(
            array_map(self::parse(...), $this->registry->read()),
            static fn (?array $note): bool => $note !== null && ($note['database'] ?? $own) === $own,
        );
    }

    /** Return the name of the site's database. Its host may have another name on each web server. */
    private static function databaseName(): string
    {
        /** @var array{DB?: array{Connections?: array{Default?: array{dbname?: string, path?: string}}}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'];
        $connection = $variables['DB']['Connections']['Default'] ?? [];

        return isset($connection['path']) ? (string) realpath($connection['path']) : $connection['dbname'] ?? '';
    }

    /** Return true if this is the first request of a period. Without APCu, the time of a file tells. */
    private static function isDue(): bool
    {
        $name = md5(Environment::getProjectPath() . serialize(Setup::places()));
        $memory = new Memory('redis-sentinel announced ');
        if ($memory->isShared) {
            return $memory->add($name, true, self::PERIOD_S);
        }
        $file = Environment::getVarPath() . "/redis-announced-{$name}";

        return time() - (int) @filemtime($file) >= self::PERIOD_S && @touch($file);
    }

    private static function noteThisServer(): void
    {
        $port = $_SERVER['SERVER_PORT'] ?? null;
        try {
            (new self())->note(System::hostName() . (is_numeric($port) ? ":{$port}" : ''), Setup::places());
            OtherSites::present()->announce();
        } catch (Unavailable | CommandFailed) {
            // The caches log that, and the next minute brings a new token.
        } catch (RuntimeException $failure) {
            System::log("`redis:status` cannot compare this web server with others: no database: {$failure->getMessage()}");
        }
    }

    /** @param array<string, string> $places */
    private function note(string $server, array $places): void
    {
        $texts = $this->registry->read();
        $values = ['time' => time(), 'places' => $places, 'database' => self::databaseName()];
        $note = (string) json_encode($values, JSON_INVALID_UTF8_SUBSTITUTE);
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

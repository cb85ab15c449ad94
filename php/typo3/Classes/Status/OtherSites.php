<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\System;
use RedisHa\Typo3Sentinel\Registry;
use RedisHa\Typo3Sentinel\Setup;
use RuntimeException;
use TYPO3\CMS\Core\Core\Environment;

/**
 * Finds other sites that use the same keys, such as a staging copy with the settings of the live site.
 *
 * A site is its SQL database. Each installation saves a random token there, and then beside its keys in Redis. A token
 * that this site's database lacks belongs to another site. So web servers and releases of one site stay one site.
 *
 * @phpstan-type Mark array{time: int, token: string, folder: string}
 * @phpstan-type Row array{time: int, installation: string, hashes: list<array{string, int, string}>}
 */
final class OtherSites
{
    public const NAMESPACE = 'redis_sentinel_tokens';
    private const LIFETIME_S = 3600;
    /** The database keeps tokens for longer than they count, because clocks differ. */
    private const ROW_LIFETIME_S = 2 * self::LIFETIME_S;
    /** The prefix of a cache may change with each release. Redis evicts keys with a shorter lifetime first. */
    private const CACHE_HASH_LIFETIME_S = 31_536_000;

    /** @var list<Part> */
    private readonly array $parts;

    /**
     * @param list<Part> $parts
     * @param string $folder the host and the folder of this installation
     * @param string $installation its field in the hashes. Its next token replaces the last, also after a restore
     */
    public function __construct(
        array $parts,
        private readonly string $folder,
        private readonly string $installation,
        private readonly Registry $registry,
    ) {
        $this->parts = array_values(array_filter($parts, static fn (Part $part): bool => $part->name !== Part::LOCKS));
    }

    public static function present(Registry $registry = new Registry(self::NAMESPACE)): self
    {
        /** @var array{DB?: array{Connections?: array{Default?: array<string, mixed>}}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'];
        $folder = System::hostName() . ':' . realpath(Environment::getProjectPath());
        // Copies in containers or cloned machines may have the same host name and folder.
        $location = array_flip(['host', 'port', 'unix_socket', 'path', 'dbname']);
        $database = array_intersect_key($variables['DB']['Connections']['Default'] ?? [], $location);

        return new self(Part::all(), $folder, md5($folder . serialize($database)), $registry);
    }

    /**
     * Save a new token.
     *
     * @throws RuntimeException the database or Redis does not take it
     */
    public function announce(): void
    {
        $token = bin2hex(random_bytes(16));
        $hashes = array_map(self::hash(...), $this->parts);
        $former = $this->formerHashes();
        $row = ['time' => time(), 'installation' => $this->installation, 'hashes' => $hashes];
        $this->registry->replace($token, null, self::encode($row));
        $mark = self::encode(['time' => time(), 'token' => $token, 'folder' => $this->folder]);
        foreach ($this->parts as $part) {
            [, , $key] = self::hash($part);
            $ended = array_keys(array_filter($this->marks($part), static fn (array $mark): bool => !self::counts($mark)));
            $part->client->run([
                ['HDEL', $key, $this->installation, ...$ended],
                ['HSET', $key, $this->installation, $mark],
                ...($part->isCache() ? [['EXPIRE', $key, self::CACHE_HASH_LIFETIME_S]] : []),
            ], $part->database);
            // A copy that has got keys of its own is not reported any longer.
            foreach ($former as [$name, $database, $formerKey]) {
                if ($name === $part->name && !in_array([$name, $database, $formerKey], $hashes, true)) {
                    $part->client->run([['HDEL', $formerKey, $this->installation]], $database);
                }
            }
        }
    }

    /**
     * @return list<array{folder: string, parts: list<string>, age_s: int}> the installations of other sites
     * @throws RuntimeException the database or Redis does not answer
     */
    public function find(): array
    {
        // Redis comes first: each token of this site was in the database before it got there.
        $marks = array_map($this->marks(...), $this->parts);
        $tokens = $this->registry->read();
        $found = [];
        foreach ($this->parts as $number => $part) {
            foreach ($marks[$number] as $installation => $mark) {
                if ($installation !== $this->installation && self::counts($mark) && !isset($tokens[$mark['token']])) {
                    $found[$installation] ??= ['folder' => $mark['folder'], 'parts' => [], 'age_s' => time() - $mark['time']];
                    $found[$installation]['parts'][] = $part->name;
                }
            }
        }

        return array_values($found);
    }

    /** @return list<Line> */
    public function lines(): array
    {
        try {
            $this->announce();
        } catch (RuntimeException) {
            // A full Redis still has the tokens of others. The line of its database has the cause.
        }
        try {
            $sites = $this->find();
        } catch (RuntimeException $failure) {
            return [new Line('Other sites', 'not compared', $failure->getMessage())];
        }
        $advice = "give one of them another prefix, then run cache:flush in both.\n"
            . 'If it is a former release of this site, an imported dump has replaced its token: '
            . 'run redis:status in that folder, or wait an hour';

        return array_map(static fn (array $site): Line => new Line(
            'Another site',
            'uses the keys of ' . implode(', ', $site['parts']),
            "{$site['folder']} has another SQL database: {$advice} (noted {$site['age_s']} s ago)",
            false,
        ), $sites) ?: [new Line('Other sites', 'none', 'with the same keys, in the last hour')];
    }

    /** @return list<array{string, int, string}> the hashes in which this installation has left tokens. Old rows are removed */
    private function formerHashes(): array
    {
        $hashes = [];
        foreach ($this->registry->read() as $token => $text) {
            /** @var Row|null $row */
            $row = json_decode($text, true);
            if ($row === null || time() - $row['time'] > self::ROW_LIFETIME_S) {
                $this->registry->remove($token);
            } elseif ($row['installation'] === $this->installation) {
                array_push($hashes, ...$row['hashes']);
            }
        }

        return array_values(array_unique($hashes, SORT_REGULAR));
    }

    /** @return array<string, Mark> by installation */
    private function marks(Part $part): array
    {
        /** @var list<string> $reply */
        [$reply] = $part->client->run([['HGETALL', self::hash($part)[2]]], $part->database);
        /** @var array<string, Mark> $marks */
        $marks = array_map(static fn (string $text): mixed => json_decode($text, true), array_column(array_chunk($reply, 2), 1, 0));

        return array_filter($marks, is_array(...));
    }

    /** @param Mark $mark */
    private static function counts(array $mark): bool
    {
        return time() - $mark['time'] < self::LIFETIME_S;
    }

    /** @return array{string, int, string} the name of a part, its database, and the key with the tokens of its users */
    private static function hash(Part $part): array
    {
        // The keys of sessions depend on the encryption key.
        $suffix = $part->isCache() ? '' : ':' . sha1(Setup::encryptionKey());

        return [$part->name, $part->database, "{$part->prefix}redis-sentinel:sites{$suffix}"];
    }

    /** @param array<string, mixed> $values */
    private static function encode(array $values): string
    {
        return (string) json_encode($values, JSON_INVALID_UTF8_SUBSTITUTE);
    }
}

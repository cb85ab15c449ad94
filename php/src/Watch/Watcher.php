<?php

declare(strict_types=1);

namespace RedisHa\Watch;

use RedisHa\Connection;
use RedisHa\Sentinel\Replication;
use RedisHa\Unavailable;

/**
 * Flushes TYPO3's page caches once after each change of master, and after the master has refused writes.
 *
 * A page stays old until its cache entry expires if the flush after an edit was lost with the old master, or
 * was refused.
 */
final class Watcher
{
    public const TIMEOUT_S = 0.5;
    private const INTERVAL_S = 0.2;
    /** How long the watcher waits until the old master replicates from the new one. */
    private const COMPARE_S = 1.5;
    /** After this time no request is connected to the old master any more. */
    private const DISCONNECT_S = 1.0;
    private const FIRST_RETRY_S = 0.5;
    private const LONGEST_RETRY_S = 30.0;
    /** An edit that began this long before the change may still have been flushing. */
    private const LONGEST_EDIT_S = 30.0;
    /** After this time without a master, the log has the reason: the settings may be wrong. */
    private const REPORT_S = 10.0;
    private readonly PageCache $cache;
    private readonly Connection $connection;
    private ?KnownMaster $known;
    private float $retryS = self::FIRST_RETRY_S;
    private float $lastSeenAt;
    /** The time since which there is no master; null if there is one, infinite after the report. */
    private ?float $missingSince = null;
    /** How many writes the master had refused at the last check; null at the start, and after a flush. */
    private ?int $refusals = null;

    /** @param resource $log */
    public function __construct(private readonly Settings $settings, private readonly mixed $log)
    {
        $this->cache = new PageCache($settings);
        $this->connection = new Connection($settings->master);
        $this->known = KnownMaster::load($settings->masterFile);
        $this->lastSeenAt = is_file($settings->masterFile) ? (float) filemtime($settings->masterFile) : microtime(true);
    }

    /** Watch until the settings change, as they do with a new password or with TLS. */
    public function run(): void
    {
        while (!$this->settings->isOutdated()) {
            $this->check();
            $this->sleep(self::INTERVAL_S);
        }
    }

    private function check(): void
    {
        [$address, $state, $refusals] = $this->askMaster();
        if ($state === null) {
            $this->reportMissing($address);

            return;
        }
        $this->missingSince = null;
        $master = new KnownMaster($address, $state->id);
        if ($this->known === null) {
            $this->log("{$this->settings->name($address)} is master at the first start");
            $this->save($master);
        } elseif ($this->known->id !== $state->id) {
            $this->refusals = $refusals;
            if (!$this->handleChange($this->known, $state, $address)) {
                return;
            }
            $this->save($master);
        } elseif (!$this->handleRefusals($refusals, $address)) {
            return;
        }
        $this->lastSeenAt = microtime(true);
    }

    private function reportMissing(string $reason): void
    {
        $this->missingSince ??= microtime(true);
        if (microtime(true) - $this->missingSince >= self::REPORT_S) {
            $this->log(sprintf('no master for %d s: %s', self::REPORT_S, $reason));
            $this->missingSince = INF;
        }
    }

    /** @return array{string, ?Replication, int} the master's address, state and refused writes; or a reason and null */
    private function askMaster(): array
    {
        try {
            [$info, $errors, $client] = $this->connection->run(
                ['INFO', 'replication'],
                ['INFO', 'errorstats'],
                ['CLIENT', 'INFO'],
            );
        } catch (Unavailable $failure) {
            return [$failure->getMessage(), null, 0];
        }
        $state = Replication::parse($info);
        if (!$state->isMaster || !preg_match('/ laddr=(\S+)/', (string) $client, $match)) {
            $this->connection->close();

            return ['the server is not a master', null, 0];
        }

        preg_match('/errorstat_NOREPLICAS:count=(\d+)/', (string) $errors, $count);

        return [$match[1], $state, (int) ($count[1] ?? 0)];
    }

    /**
     * Flush the page caches if the master has refused writes near an edit. Return false if the flush has failed.
     *
     * A master that has lost its replicas for a moment stays master, and TYPO3 ignores a refused flush.
     */
    private function handleRefusals(int $refusals, string $address): bool
    {
        if ($refusals <= ($this->refusals ?? $refusals)) {
            $this->refusals = $refusals;

            return true;
        }
        $noticedAt = microtime(true);
        $this->sleep(self::DISCONNECT_S);
        $reason = $this->recentEdits();
        if ($reason === null) {
            $this->refusals = $refusals;

            return true;
        }

        return $this->flush("{$this->settings->name($address)} has refused writes: {$reason}", $noticedAt);
    }

    /** Flush the page caches if the change of master requires it. Return false if the flush has failed. */
    private function handleChange(KnownMaster $old, Replication $new, string $address): bool
    {
        $noticedAt = microtime(true);
        [$from, $to] = [$this->settings->name($old->address), $this->settings->name($address)];
        $change = $from === $to ? "{$to} is master again, with a new replication ID" : "{$to} is master after {$from}";
        $loss = $this->compare($old, $new, $noticedAt);
        $reason = $loss->isExcluded ? $this->recentEdits() : $loss->reason;
        if ($reason === null) {
            $this->log("{$change}: no writes were lost ({$loss->reason}), no recent edits: page caches kept");

            return true;
        }
        $this->sleep($noticedAt + self::DISCONNECT_S - microtime(true));

        return $this->flush("{$change}: {$reason}", $noticedAt);
    }

    /** Return false if the flush has failed. */
    private function flush(string $cause, float $noticedAt): bool
    {
        $startedAt = microtime(true);
        try {
            $this->cache->flush();
        } catch (Unavailable $failure) {
            $this->log("{$cause}: flush failed, retry in {$this->retryS} s: {$failure->getMessage()}");
            $this->sleep($this->retryS);
            $this->retryS = min(2 * $this->retryS, self::LONGEST_RETRY_S);

            return false;
        }
        $this->retryS = self::FIRST_RETRY_S;
        $this->refusals = null;
        $now = microtime(true);
        $times = sprintf('after %.1f s, TYPO3 took %.1f s', $now - $noticedAt, $now - $startedAt);
        $this->log("{$cause}: page caches flushed ({$times})");

        return true;
    }

    /** Compare both masters until the result is final or the time is over. */
    private function compare(KnownMaster $old, Replication $new, float $noticedAt): DataLoss
    {
        while (true) {
            $loss = DataLoss::compare($old->id, $new, $this->nodeState($old->address));
            if ($loss->isFinal || microtime(true) - $noticedAt > self::COMPARE_S) {
                return $loss;
            }
            $this->sleep(self::INTERVAL_S);
        }
    }

    private function nodeState(string $address): ?Replication
    {
        $connection = new Connection($this->settings->node($address));
        try {
            $state = Replication::parse($connection->run(['INFO', 'replication'])[0]);

            return $state->id === '' ? null : $state;
        } catch (Unavailable) {
            return null;
        } finally {
            $connection->close();
        }
    }

    /** Return why Redis may have refused the flush after an edit; null if there was no edit. */
    private function recentEdits(): ?string
    {
        $edits = $this->cache->countEdits($this->lastSeenAt - self::LONGEST_EDIT_S);

        return match ($edits) {
            0 => null,
            null => 'the site does not report its edits',
            default => "{$edits} recent edits, whose flushes may have been refused",
        };
    }

    private function save(KnownMaster $master): void
    {
        $this->known = $master;
        $master->save($this->settings->masterFile);
    }

    private function sleep(float $seconds): void
    {
        usleep((int) (1e6 * max(0.0, $seconds)));
    }

    private function log(string $line): void
    {
        fwrite($this->log, "{$line}\n");
    }
}

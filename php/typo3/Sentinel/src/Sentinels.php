<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/**
 * Finds the address of the master.
 *
 * @phpstan-type Known array{host: string, port: int, time: float, sentinel: int, isByMajority?: bool}
 */
final class Sentinels
{
    private const MEMORY_S = 3600;
    private const ASKING_S = 2;

    public function __construct(
        private readonly Settings $settings,
        private readonly Memory $memory,
        private readonly Breaker $breaker,
    ) {
    }

    /**
     * Return the master's address.
     *
     * The Sentinels are asked one after the other, beginning with the one that answered last. While one
     * process asks, the others use the last address. They all do if no Sentinel answers: the server
     * at that address then tells whether it is still the master.
     *
     * @param float $maxAgeS how old a known address may be
     * @param bool $byMajority ask until a majority agrees. A Sentinel that is cut off with the old master keeps naming it
     * @throws Unavailable no Sentinel names a master, and none is known
     */
    public function master(float $maxAgeS, bool $byMajority = false): Address
    {
        if ($this->settings->server !== null) {
            return $this->settings->server;
        }
        $known = $this->known();
        if ($known !== null && microtime(true) - $known['time'] < $maxAgeS && (!$byMajority || !empty($known['isByMajority']))) {
            return new Address($known['host'], $known['port']);
        }
        $isFirst = $this->memory->add('asking', true, self::ASKING_S);
        if (!$isFirst && $known !== null) {
            return new Address($known['host'], $known['port']);
        }
        try {
            return $this->ask($known, $byMajority);
        } finally {
            $this->memory->delete('asking');
        }
    }

    /**
     * Ask one Sentinel.
     *
     * @throws Unavailable it does not answer, or knows no such master
     * @throws CommandFailed it refuses the command
     */
    public function askOne(Address $sentinel, bool $isPersistent = false): Address
    {
        [$reply] = $this->query($sentinel, ['get-master-addr-by-name'], $isPersistent);
        [$host, $port] = is_array($reply) ? $reply + [null, null] : [null, null];
        if (!is_string($host) || !is_numeric($port)) {
            throw new Unavailable("{$sentinel} knows no master `{$this->settings->master}`");
        }

        return new Address($host, (int) $port);
    }

    /**
     * Return true if every Sentinel that answers has seen the master, or most replicas, down for at least this long.
     *
     * That includes the case that none answers: no failover can happen then.
     */
    public function isDownFor(float $seconds): bool
    {
        foreach ($this->settings->sentinels as $sentinel) {
            try {
                if (!$this->breaker->isOpen($sentinel) && !$this->reportsDownFor($sentinel, $seconds)) {
                    return false;
                }
            } catch (Unavailable | CommandFailed $failure) {
                if ($failure instanceof CommandFailed || $failure->isRefusal) {
                    return false; // It runs, but does not tell this user.
                }
            }
        }

        return true;
    }

    private function reportsDownFor(Address $sentinel, float $seconds): bool
    {
        /** @var array{list<string>, list<list<string>>} $replies */
        $replies = $this->query($sentinel, ['master', 'replicas']);
        [$master, $replicas] = $replies;
        $isDown = static fn (array $fields): bool => (array_column(array_chunk($fields, 2), 1, 0)['s-down-time'] ?? -1) >= 1000 * $seconds;

        return $isDown($master) || 2 * count(array_filter($replicas, $isDown)) > count($replicas);
    }

    /**
     * @param list<string> $subcommands those of SENTINEL that take the master's name
     * @return list<mixed>
     */
    private function query(Address $sentinel, array $subcommands, bool $isPersistent = false): array
    {
        $settings = $this->settings;
        $timeoutS = $settings->connectTimeoutS;
        $tls = $settings->tlsOptions();
        $slot = $isPersistent ? Slot::take($sentinel, $settings->sentinelLogin, $tls) : null;
        $connection = new Connection($sentinel, $settings->sentinelLogin, $tls, $timeoutS, $timeoutS, slot: $slot);
        $commands = array_map(static fn (string $name): array => ['SENTINEL', $name, $settings->master], $subcommands);
        try {
            return $connection->run($commands, database: null);
        } catch (Unavailable $failure) {
            $connection->close();
            // The silence of an old connection must not open the breaker.
            throw $connection->mayBeStale() ? new Unavailable($failure->getMessage()) : $failure;
        }
    }

    /** @param Known|null $known */
    private function ask(?array $known, bool $byMajority): Address
    {
        $count = count($this->settings->sentinels);
        $bookmark = new Bookmark($this->settings);
        $first = $known['sentinel'] ?? $bookmark->read() % $count;
        // A dead persistent connection costs a vote, which only a routine check of a known address can spare.
        $isPersistent = $this->settings->persistent && $known !== null && !$byMajority;
        [$votes, $causes] = $this->collectVotes($first, $byMajority ? intdiv($count, 2) + 1 : 1, $isPersistent);
        if ($votes === [] && $known === null) {
            throw new Unavailable('no Sentinel names the master: ' . implode('; ', $causes));
        }
        usort($votes, static fn (array $one, array $other): int => count($other) <=> count($one));
        [$address, $position] = $votes[0][0] ?? [new Address($known['host'] ?? '', $known['port'] ?? 0), $first];
        $known = ['host' => $address->host, 'port' => $address->port, 'time' => microtime(true), 'sentinel' => $position];
        $this->memory->set('master', $known + ['isByMajority' => $byMajority], self::MEMORY_S);
        if ($position !== $first) {
            $bookmark->write($position);
        }

        return $address;
    }

    /**
     * Ask the Sentinels in turn until enough of them name the same master.
     *
     * @return array{array<string, non-empty-list<array{Address, int}>>, list<string>} for each master its address with
     *     the position of each Sentinel that names it, and the errors of the others
     */
    private function collectVotes(int $first, int $needed, bool $isPersistent): array
    {
        $sentinels = $this->settings->sentinels;
        [$votes, $causes] = [[], []];
        foreach (array_slice($sentinels, $first, preserve_keys: true) + $sentinels as $position => $sentinel) {
            if (!$this->breaker->allows($sentinel)) {
                $causes[] = $this->breaker->cause($sentinel);
                continue;
            }
            try {
                $address = $this->askOne($sentinel, $isPersistent);
            } catch (Unavailable | CommandFailed $failure) {
                $causes[] = $failure->getMessage();
                if ($failure instanceof Unavailable && $failure->isSilent) {
                    $this->breaker->failed($sentinel);
                }
                continue;
            }
            $this->breaker->answered($sentinel);
            $votes["{$address}"][] = [$address, $position];
            if (count($votes["{$address}"]) >= $needed) {
                break;
            }
        }

        return [$votes, $causes];
    }

    /** @return Known|null */
    private function known(): ?array
    {
        /** @var Known|null $known */
        $known = $this->memory->get('master');

        return $known !== null && $known['sentinel'] < count($this->settings->sentinels) ? $known : null;
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Page;

/** The results of the proxy's health checks, read from its status page. */
final class ProxyStatus
{
    // The backends of files/proxy/haproxy.cfg.j2.
    private const SENTINEL_CHECKS = 'sentinel_';
    private const MASTER_CHECKS = 'master_';
    private const CLIENTS = 'redis';
    private const STARTING = 'starting';
    private const ANSWERED = ['L7OK', 'L7RSP'];
    private const HOLD = ['hold', 'hold_2'];
    private const VOTES = '/^Redis-Votes:(.*)$/mi';
    private const NO_CONNECTION = 'L4'; // L4CON and L4TOUT

    /**
     * @param non-empty-array<string, int> $votes how many Sentinels name each node
     * @param int $all the number of all Sentinels
     * @param list<string> $answering the Sentinels that answer
     * @param list<string> $writable the nodes that report to be master and accept writes
     * @param list<string> $unreachable the nodes whose Redis the proxy cannot connect to
     * @param ?string $master the node that gets the clients' connections
     * @param ?int $masterForS how long it has done so, in seconds
     * @param bool $isStarting whether connections wait for the first health checks, as after a reload
     * @param array<string, int> $formerMasters the seconds since each other node lost the clients, the newest first
     */
    private function __construct(
        private readonly array $votes,
        private readonly int $all,
        private readonly array $answering,
        private readonly array $writable,
        private readonly array $unreachable,
        public readonly ?string $master,
        public readonly ?int $masterForS,
        private readonly bool $isStarting,
        public readonly array $formerMasters,
    ) {
    }

    /** Request the status page of a proxy; null if it does not answer in time. */
    public static function request(string $url, float $timeout): ?self
    {
        $context = stream_context_create(['http' => ['timeout' => $timeout, 'header' => 'Connection: close']]);
        $page = @fopen($url, 'r', false, $context);
        if ($page === false) {
            return null;
        }
        $headers = implode("\n", stream_get_meta_data($page)['wrapper_data']);

        return self::parse((string) stream_get_contents($page), $headers);
    }

    /** Parse the CSV and the headers of a status page; null if it is not from the proxy of redis-ha. */
    public static function parse(string $csv, string $headers): ?self
    {
        $sentinels = $answering = $writable = $unreachable = [];
        $master = $masterForS = null;
        $isStarting = false;
        $rows = [...self::servers($csv)];
        foreach ($rows as $row) {
            [$backend, $server] = [$row['# pxname'], $row['svname']];
            $isUp = str_starts_with($row['status'], 'UP');
            $check = ltrim($row['check_status'], '* ');
            if (str_starts_with($backend, self::SENTINEL_CHECKS)) {
                $sentinels[$backend] = true;
                if (in_array($check, self::ANSWERED, true)) {
                    $answering[$backend] = $backend;
                }
            } elseif (str_starts_with($backend, self::MASTER_CHECKS)) {
                if ($isUp) {
                    $writable[] = $server;
                }
                if (str_starts_with($check, self::NO_CONNECTION)) {
                    $unreachable[] = $server;
                }
            } elseif ($backend === self::CLIENTS && $row['status'] !== 'DOWN' && !in_array($server, self::HOLD, true)) {
                [$master, $masterForS] = [$server, (int) $row['lastchg']];
            } elseif ($backend === self::STARTING) {
                $isStarting = $isUp;
            }
        }

        $votes = self::votes($headers);
        if ($votes === [] || $sentinels === []) {
            return null;
        }
        $former = array_intersect_key(self::formerMasters($rows), $votes);

        return new self(
            $votes,
            count($sentinels),
            array_values($answering),
            $writable,
            $unreachable,
            $master,
            $masterForS,
            $isStarting,
            $former,
        );
    }

    /** @return array<string, int> */
    private static function votes(string $headers): array
    {
        preg_match(self::VOTES, $headers, $header);
        preg_match_all('/(\S+)=(\d*)/', $header[1] ?? '', $pairs);

        return array_combine($pairs[1], array_map('intval', $pairs[2]));
    }

    /**
     * @param list<array<string, string>> $rows
     * @return array<string, int> nodes that never had the clients have been down since the first checks
     */
    private static function formerMasters(array $rows): array
    {
        $runsForS = (int) (array_column($rows, 'lastchg', '# pxname')[self::STARTING] ?? 0);
        $former = [];
        foreach ($rows as $row) {
            if ($row['# pxname'] === self::CLIENTS && $row['status'] === 'DOWN' && (int) $row['lastchg'] < $runsForS) {
                $former[$row['svname']] = (int) $row['lastchg'];
            }
        }
        asort($former);

        return $former;
    }

    /** Return whether a new connection may reach a master, now or as soon as the health checks have ended. */
    public function mayHaveMaster(): bool
    {
        $isNamed = fn (string $node): bool => ($this->votes[$node] ?? 0) >= $this->majority();

        return $this->master !== null || $this->isStarting || array_filter($this->writable, $isNamed) !== [];
    }

    /**
     * Count all Sentinels, a majority of them, those that answer, and those that name the same master.
     *
     * @return array<string, int>
     */
    public function sentinels(): array
    {
        return [
            'all' => $this->all,
            'majority' => $this->majority(),
            'answering' => count($this->answering),
            'agreeing' => max($this->votes),
        ];
    }

    /** Explain in one sentence why clients get no connection to a master. */
    public function reason(): string
    {
        $all = $this->all;
        $counts = array_filter($this->votes);
        arsort($counts);
        $node = array_key_first($counts);
        $isChosen = $node !== null && $counts[$node] >= $this->majority();
        $votes = array_map(fn (string $name): string => "{$counts[$name]} of {$all} name {$name}", array_keys($counts));

        return match (true) {
            count($this->answering) < $this->majority() => $this->noMajority(),
            $node === null => 'The Sentinels name a node that the proxy does not know.',
            !$isChosen => 'The Sentinels do not agree yet: ' . implode(', ', $votes) . '.',
            in_array($node, $this->unreachable, true) =>
                "{$counts[$node]} of {$all} Sentinels name {$node}, but this node cannot connect to it.",
            !in_array($node, $this->writable, true) =>
                "{$counts[$node]} of {$all} Sentinels name {$node}, but it accepts no writes now.",
            default => "{$node} does not answer through the proxy.",
        };
    }

    private function noMajority(): string
    {
        $answering = count($this->answering);
        $verb = $answering === 1 ? 'answers' : 'answer';

        return "No majority of Sentinels is left: {$answering} of {$this->all} {$verb} this node, "
            . "{$this->majority()} have to agree. Until then the proxy has no master. "
            . 'The task `status` shows what helps.';
    }

    private function majority(): int
    {
        return intdiv($this->all, 2) + 1;
    }

    /** @return iterable<array<string, string>> the rows of servers, without those of frontends and backends */
    private static function servers(string $csv): iterable
    {
        $stream = fopen('php://memory', 'w+');
        fwrite($stream, $csv);
        rewind($stream);
        $columns = fgetcsv($stream, null, ',', '"', '') ?: [];
        while ($values = fgetcsv($stream, null, ',', '"', '')) {
            if (count($values) !== count($columns)) {
                continue;
            }
            $row = array_combine($columns, array_map('strval', $values));
            if (isset($row['svname']) && !in_array($row['svname'], ['FRONTEND', 'BACKEND'], true)) {
                yield $row;
            }
        }
        fclose($stream);
    }
}

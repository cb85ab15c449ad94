<?php

declare(strict_types=1);

namespace RedisHa\Page;

/** What the proxy knows about the servers, read from its status port. */
final class ProxyStatus
{
    /**
     * @param non-empty-array<string, int> $votes how many Sentinels name each node
     * @param int $all the number of all Sentinels
     * @param int $answering the number of those that answer
     * @param list<string> $writable the nodes that report to be master and accept writes
     * @param list<string> $unreachable the nodes whose Redis the proxy cannot connect to
     * @param ?string $master the node that gets the clients' connections
     * @param ?float $masterForS how long it has done so, in seconds
     * @param bool $isStarting whether connections wait for the first checks after a start
     * @param array<string, float> $formerMasters the seconds since each other node lost the clients, the newest first
     */
    private function __construct(
        private readonly array $votes,
        private readonly int $all,
        private readonly int $answering,
        private readonly array $writable,
        private readonly array $unreachable,
        public readonly ?string $master,
        public readonly ?float $masterForS,
        private readonly bool $isStarting,
        public readonly array $formerMasters,
    ) {
    }

    /** Request the state of a proxy; null if it does not answer in time. */
    public static function request(string $url, float $timeout): ?self
    {
        $context = stream_context_create(['http' => ['timeout' => $timeout, 'header' => 'Connection: close']]);

        return self::parse((string) @file_get_contents($url, false, $context));
    }

    /** Parse the JSON of a status port; null if it is not from the proxy of redis-ha. */
    public static function parse(string $json): ?self
    {
        $state = json_decode($json, true);
        if (!is_array($state) || empty($state['servers']) || empty($state['sentinels'])) {
            return null;
        }
        $servers = static fn (string $field): array => array_column($state['servers'], $field, 'name');
        $former = array_filter($servers('former_master_s'), 'is_numeric');
        asort($former);

        return new self(
            $servers('votes'),
            count($state['sentinels']),
            count(array_filter(array_column($state['sentinels'], 'is_answering'))),
            array_keys($servers('is_writable'), true, true),
            array_keys($servers('is_reachable'), false, true),
            $state['master'],
            $state['master'] === null ? null : $state['since_s'],
            !$state['is_ready'],
            array_diff_key($former, [$state['master'] ?? '' => true]),
        );
    }

    /** Return whether a new connection may reach a master, now or as soon as the first checks have ended. */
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
            'answering' => $this->answering,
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
            $this->answering < $this->majority() => $this->noMajority(),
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
        $verb = $this->answering === 1 ? 'answers' : 'answer';

        return "No majority of Sentinels is left: {$this->answering} of {$this->all} {$verb} this node, "
            . "{$this->majority()} have to agree. Until then the proxy has no master. "
            . 'The task `status` shows what helps.';
    }

    private function majority(): int
    {
        return intdiv($this->all, 2) + 1;
    }
}

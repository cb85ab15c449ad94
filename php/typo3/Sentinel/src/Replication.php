<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/** What a server says about its replication: the reply to `INFO replication`. */
final class Replication
{
    private function __construct(
        public readonly bool $isMaster,
        public readonly string $id,
        public readonly int $offset,
        public readonly string $previousId,
        public readonly int $previousEnd,
        public readonly ?int $goodReplicas,
    ) {
    }

    public static function parse(mixed $reply): self
    {
        preg_match_all('/^(\w+):(.*?)\r?$/m', is_string($reply) ? $reply : '', $found);
        $fields = array_combine($found[1], $found[2]);
        $good = $fields['min_slaves_good_slaves'] ?? null;

        return new self(
            ($fields['role'] ?? '') === 'master',
            $fields['master_replid'] ?? '',
            (int) ($fields['master_repl_offset'] ?? 0),
            $fields['master_replid2'] ?? '',
            (int) ($fields['second_repl_offset'] ?? -1),
            $good === null ? null : (int) $good,
        );
    }

    /**
     * Return true if this master has everything that another had written up to an offset.
     *
     * @param string $id the other's replication ID
     */
    public function contains(string $id, int $offset): bool
    {
        return $id === $this->id ? $offset <= $this->offset : $id === $this->previousId && $offset < $this->previousEnd;
    }
}

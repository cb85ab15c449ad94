<?php

declare(strict_types=1);

namespace RedisHa\Page;

/** The response of state.php, which the page requests several times a second. */
final class State
{
    public const MASTER_TIMEOUT_S = 1.2;
    private const STATUS_TIMEOUT_S = 0.3;
    private const NO_ANSWER = 'No master answers through the proxy, and the proxy’s status port does not answer.';

    private function __construct(private readonly int $status, private readonly array $body)
    {
    }

    /**
     * Ask the proxy and the master, and count this request in the visitor's session.
     *
     * The session starts only after a master has answered. So a page that repeats its request never blocks more
     * than one PHP worker.
     */
    public static function of(Settings $settings): self
    {
        $proxy = ProxyStatus::request($settings->statusUrl, self::STATUS_TIMEOUT_S);
        $now = microtime(true);
        $master = $proxy === null || $proxy->mayHaveMaster() ? Master::request($settings) : null;
        if ($master === null) {
            return self::unavailable($settings, $proxy, null, $proxy?->reason() ?? self::NO_ANSWER);
        }
        $visitor = Visitor::count();
        if ($visitor === null) {
            $reason = "{$master->name} did not confirm this visitor’s session.";

            return self::unavailable($settings, $proxy, $master, $reason);
        }
        $since = $proxy?->master === $master->name ? round($now - $proxy->masterForS, 3) : null;
        $former = $since === null ? [] : array_map(static fn (float $s): float => $now - $s, $proxy->formerMasters);
        MasterChanges::record($master->name, $now, $since, $former);

        return new self(200, [
            'now' => microtime(true),
            'web' => $settings->web,
            'master' => [
                'name' => $master->name,
                'address' => $master->address,
                'since' => MasterChanges::since($master->name) ?? $since,
            ],
            'visitor' => ['count' => $visitor->count, 'since' => $visitor->since],
            'sentinels' => $proxy?->sentinels(),
            'changes' => MasterChanges::all(),
        ]);
    }

    /** The reason is only in PHP's log, because it contains a path. */
    public static function withoutSettings(): self
    {
        return new self(500, ['reason' => 'PHP cannot read the settings of this page. See its log.']);
    }

    public function send(): void
    {
        http_response_code($this->status);
        header('Content-Type: application/json');
        header('Cache-Control: no-store');
        header('X-Content-Type-Options: nosniff');
        echo json_encode($this->body, JSON_THROW_ON_ERROR | JSON_UNESCAPED_SLASHES | JSON_INVALID_UTF8_SUBSTITUTE);
    }

    private static function unavailable(Settings $settings, ?ProxyStatus $proxy, ?Master $master, string $reason): self
    {
        header('Retry-After: 1');

        return new self(503, [
            'now' => microtime(true),
            'web' => $settings->web,
            'master' => $master === null ? null : ['name' => $master->name, 'address' => $master->address],
            'reason' => $reason,
            'deadline_s' => $settings->deadline,
            'sentinels' => $proxy?->sentinels(),
            'changes' => MasterChanges::all(),
        ]);
    }
}

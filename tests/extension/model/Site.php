<?php

declare(strict_types=1);

namespace RedisHa\Tests\model;

use Closure;
use Fiber;
use RedisHa\Tests\typo3\MemoryRegistry;
use RedisHa\Typo3Sentinel\Generations;

/**
 * Requests that render, edit and flush in a random order of their round trips.
 *
 * Each tag has a version, and a page consists of the versions of its tags. It is stale if a later one has been flushed.
 */
final class Site
{
    private const PAGES = ['page1', 'page2', 'page3'];
    private const HOLD_MS = 5000;

    public int $hits = 0;
    /** @var list<string> */
    public array $stalePages = [];
    private array $versions = ['a' => 0, 'b' => 0, 'c' => 0, 'd' => 0, 'e' => 0];
    private array $flushed = [];
    private readonly Generations $generations;

    /** @param Release|null $other also has a visitor and an editor in each round. Then no request stalls */
    public function __construct(private readonly SteppingClient $client, private readonly Release $release, private readonly ?Release $other)
    {
        $this->generations = new Generations(new MemoryRegistry());
    }

    public function playRound(): void
    {
        $actions = [$this->editTags(...), $this->editAll(...), $this->editAll(...), $this->renderAroundFlush(...), $this->clean(...)];
        $this->interleave([
            $this->worker($this->release, $this->render(...), 8),
            $this->worker($this->other ?? $this->release, $this->render(...), 8),
            $this->worker($this->other ?? $this->release, $actions[mt_rand(0, 2)]),
            ...array_map(fn (): Fiber => $this->worker($this->release, $actions[array_rand($actions)]), range(1, 3)),
        ]);
        $this->editTags($this->release->request($this->client, $this->generations));
        $this->checkPages();
        SteppingClient::$clockMs += self::HOLD_MS;
    }

    private function worker(Release $release, Closure $action, int $requests = 1): Fiber
    {
        return new Fiber(function () use ($release, $action, $requests): void {
            while ($requests-- > 0) {
                $action($release->request($this->client, $this->generations));
            }
        });
    }

    /** @param list<Fiber> $workers */
    private function interleave(array $workers): void
    {
        for ($number = 0; $workers !== []; $this->checkPages()) {
            $number = isset($workers[$number]) && mt_rand(0, 1) ? $number : array_rand($workers);
            $worker = $workers[$number];
            $worker->isStarted() ? $worker->resume() : $worker->start();
            $event = [1 => 'death', 'stall', 'stall', 'eviction', 'eviction'][mt_rand(1, 100)] ?? '';
            if ($event === 'death' || $worker->isTerminated()) {
                unset($workers[$number]);
            } elseif ($event === 'stall' && $this->other === null) {
                SteppingClient::$clockMs += self::HOLD_MS;
            } elseif ($event === 'eviction') {
                $this->client->run([['DEL', ['site_identData:', 'site_identTags:'][mt_rand(0, 1)] . self::PAGES[mt_rand(0, 2)]]]);
            }
        }
    }

    private function render(object $cache, ?Closure $meanwhile = null): void
    {
        $versions = array_intersect_key($this->versions, array_flip(array_rand($this->versions, 2)));
        Fiber::suspend();
        $meanwhile?->__invoke(array_keys($versions));
        $cache->set(self::PAGES[mt_rand(0, 2)], json_encode($versions), array_keys($versions), 600);
    }

    /** A request's own flush must not hide that of another. */
    private function renderAroundFlush(object $cache): void
    {
        $this->render($cache, mt_rand(0, 1) ? $cache->flushByTags(...) : $cache->flush(...));
    }

    private function editTags(object $cache): void
    {
        $this->edit(array_rand($this->versions, 3), $cache->flushByTags(...));
    }

    private function editAll(object $cache): void
    {
        $this->edit(array_keys($this->versions), $cache->flush(...));
    }

    private function clean(object $cache): void
    {
        $cache->collectGarbage('');
    }

    private function edit(array $tags, Closure $flush): void
    {
        $versions = array_map(fn (string $tag): int => ++$this->versions[$tag], $tags);
        $flush($tags);
        foreach (array_combine($tags, $versions) as $tag => $version) {
            $this->flushed[$tag] = max($this->flushed[$tag] ?? 0, $version);
        }
    }

    private function checkPages(): void
    {
        [$pages] = $this->client->run([['MGET', ...preg_replace('/^/', 'site_identData:', self::PAGES)]]);
        foreach (array_filter($pages) as $page) {
            $this->hits++;
            foreach (json_decode($page, true) as $tag => $version) {
                if ($version < ($this->flushed[$tag] ?? 0)) {
                    $this->stalePages[] = "{$page} after the flush of {$tag} {$this->flushed[$tag]}";
                }
            }
        }
    }
}

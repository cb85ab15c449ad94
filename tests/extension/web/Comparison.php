<?php

declare(strict_types=1);

namespace RedisHa\Tests\web;

use Exception;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use TYPO3\CMS\Core\Cache\Backend\RedisBackend;
use TYPO3\CMS\Core\Cache\CacheManager;
use TYPO3\CMS\Core\Session\Backend\RedisSessionBackend;

/** Makes the same random calls to TYPO3's own Redis backends and to those of the extension. */
final class Comparison
{
    private const STEPS = 300;

    /** @var array<string, array{object, object}> TYPO3's backend and the extension's */
    private array $backends;

    /** @param array<string, mixed> $server */
    public function __construct(array $server, int $seed)
    {
        mt_srand($seed);
        $options = ['compression' => $seed % 2 === 0];
        $caches = new CacheManager();
        $caches->setCacheConfigurations([
            'core_cache' => ['backend' => RedisBackend::class, 'options' => ['database' => 8] + $options + $server],
            'our_cache' => ['backend' => RedisSentinelBackend::class, 'options' => ['database' => 9] + $options],
        ]);
        $caches->flushCaches();
        $this->backends = [
            'cache' => [$caches->getCache('core_cache')->getBackend(), $caches->getCache('our_cache')->getBackend()],
            'session' => [new RedisSessionBackend(), new RedisSentinelSessions()],
        ];
        $this->backends['session'][0]->initialize("FE{$seed}", ['database' => 10] + $server);
        $this->backends['session'][1]->initialize("FE{$seed}", ['database' => 11]);
    }

    /** @return list<string> */
    public function differences(): array
    {
        $differences = [];
        for ($step = 0; $step < self::STEPS; $step++) {
            $GLOBALS['EXEC_TIME'] += mt_rand(0, 10);
            [$kind, $method, $arguments] = $this->nextCall();
            [$core, $ours] = array_map(fn (object $backend) => $this->result($backend, $method, $arguments), $this->backends[$kind]);
            if ($core !== $ours) {
                $differences[] = sprintf('%d: %s %s: %.200s, not %.200s', $step, $kind, $method, $ours, $core);
            }
        }

        return $differences;
    }

    /** @return array{string, string, list<mixed>} */
    private function nextCall(): array
    {
        $id = $this->pick(['a', 'b', 'c', 'd', '0', '17', 'with-%&_']);
        $tag = fn (): string => $this->pick(['one', 'two', 'three', '0', 'many_8100']);
        $many = mt_rand(0, 40) === 0 ? array_map(static fn (int $uid): string => "many_{$uid}", range(1, 8200)) : [];
        $data = mt_rand(0, 30) === 0 ? random_bytes(3_000_000) : $this->pick(['', '0', "\0\r\n", (string) mt_rand()]);
        $session = $this->pick([['ses_userid' => mt_rand(0, 2)], ['ses_data' => "ä\0" . mt_rand()], []]);
        $store = ['cache', 'set', [$id, $data, [...array_slice([$tag(), $tag()], mt_rand(0, 2)), ...$many], $this->pick([null, 0, 600])]];

        return $this->pick([
            ...[$store, $store, $store, $store, ['cache', 'get', [$id]], ['cache', 'get', [$id]], ['cache', 'has', [$id]]],
            ['cache', 'findIdentifiersByTag', [$tag()]],
            ['cache', ...$this->pick([['remove', [$id]], ['flushByTag', [$tag()]], ['flushByTags', [[$tag(), $tag()]]]])],
            ['cache', $this->pick(['flush', 'collectGarbage', 'collectGarbage']), []],
            ['session', 'set', [$id, $session]],
            ['session', 'update', [$id, $session]],
            ['session', $this->pick(['get', 'get', 'remove']), [$id]],
            ['session', ...$this->pick([['getAll', []], ['collectGarbage', [mt_rand(0, 300), $this->pick([0, 100])]]])],
        ]);
    }

    private function result(object $backend, string $method, array $arguments): string
    {
        try {
            $result = $backend->{$method}(...$arguments);
        } catch (Exception $failure) {
            return $failure::class . " {$failure->getCode()}";
        }
        if (is_array($result) && array_is_list($result)) {
            $result = array_map(serialize(...), $result);
            sort($result);
        }

        return addcslashes(serialize($result), "\0..\37\177..\377");
    }

    private function pick(array $choices): mixed
    {
        return $choices[mt_rand(0, count($choices) - 1)];
    }
}

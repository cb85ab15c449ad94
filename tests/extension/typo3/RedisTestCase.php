<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Settings;
use RedisHa\Tests\Manual;
use RedisHa\Tests\RedisSet;
use RedisHa\Tests\Server;

use function RedisHa\Tests\wait_until;

/** Tests of the extension's classes that need no TYPO3. Each has its own Redis, with the user of the manual. */
abstract class RedisTestCase extends TestCase
{
    protected Server $redis;
    /** @var list<Server> */
    private array $servers = [];

    protected function setUp(): void
    {
        apcu_clear_cache();
        $this->redis = $this->server();
    }

    protected function tearDown(): void
    {
        foreach ($this->servers as $server) {
            $server->remove();
        }
    }

    protected function server(string ...$lines): Server
    {
        $user = 'user site on >secret ' . implode(' ', Manual::rights());
        $lines = ['save ""', 'repl-diskless-sync-delay 0', $user, ...$lines];
        $server = $this->servers[] = new Server(sys_get_temp_dir() . '/redis-ha-part-' . bin2hex(random_bytes(4)), '', $lines);
        $server->start();

        return $server;
    }

    /** Return a new master that has all that another has written so far. */
    protected function successorOf(Server $master): Server
    {
        $replica = $this->server("replicaof 127.0.0.1 {$master->port}");
        wait_until(static fn (): bool => str_contains($replica->run('INFO', 'replication'), 'master_link_status:up'), 'a copy');
        $replica->run('REPLICAOF', 'NO', 'ONE');

        return $replica;
    }

    /** @return array<string, mixed> */
    protected function settings(?Server $server = null): array
    {
        $server ??= $this->redis;

        return ['server' => "127.0.0.1:{$server->port}", 'user' => 'site', 'password' => 'secret', 'pauseS' => 0.0] + RedisSet::PATIENT;
    }

    protected function client(?Server $server = null): Client
    {
        return new Client(new Settings(...$this->settings($server)));
    }

    /** Let Redis have more data than it may. */
    protected function exhaustMemory(string $policy): void
    {
        $this->redis->run('CONFIG', 'SET', 'maxmemory-policy', $policy);
        $this->redis->run('CONFIG', 'SET', 'maxmemory', 1);
    }
}

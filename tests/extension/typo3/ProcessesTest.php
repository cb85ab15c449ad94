<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use RedisHa\Sentinel\Address;
use RedisHa\Sentinel\Socket;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Locking\Lease;

use function RedisHa\Tests\run_worker;
use function RedisHa\Tests\wait_until;

/** Several processes with one Redis: forked workers, background programs, and a slow script of another client. */
final class ProcessesTest extends RedisTestCase
{
    public function testForkedWorkersReadTheirOwnKeys(): void
    {
        self::assertSame('', run_worker('readInForks', $this->settings()));
    }

    public function testAForkedWorkerLeavesTheLockToItsParent(): void
    {
        self::assertSame('kept', run_worker('releaseInFork', $this->settings()));
    }

    public function testABackgroundProgramDoesNotKeepTheLockOfAKilledHolder(): void
    {
        $program = (int) run_worker('dieBeforeProgram', $this->settings());
        self::assertGreaterThan(1, $program);
        try {
            wait_until((new Lease($this->client(), 0, 'name', 3600, true))->take(...), 'the lock is free');
        } finally {
            self::assertTrue(posix_kill($program, SIGKILL), 'the program still ran');
        }
    }

    public function testAClientWaitsUntilASlowScriptHasEnded(): void
    {
        $this->redis->run('CONFIG', 'SET', 'busy-reply-threshold', 1);
        $other = new Socket(new Address('127.0.0.1', $this->redis->port), null, 30.0);
        $script = "local start = redis.call('TIME')[1] while redis.call('TIME')[1] - start < 2 do end";
        $other->write([['EVAL', $script, 0]], 30.0);
        wait_until($this->isBusy(...), 'Redis answers BUSY');

        self::assertSame([true], $this->client()->run([['SET', 'name', 'value']], 2, waitS: 60.0));
    }

    private function isBusy(): bool
    {
        try {
            return $this->client()->run([['PING']]) === [];
        } catch (Unavailable $failure) {
            return str_contains($failure->getMessage(), 'BUSY: a script runs for too long');
        }
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Tests\RedisSet;

use function RedisHa\Tests\wait_until;

/** The library with a real set of servers that are killed, hung and demoted. */
final class ClientTest extends TestCase
{
    private static RedisSet $set;

    public static function setUpBeforeClass(): void
    {
        self::$set = new RedisSet();
        self::$set->start();
    }

    public static function tearDownAfterClass(): void
    {
        self::$set->stop();
    }

    protected function setUp(): void
    {
        self::$set->settle();
        apcu_clear_cache();
    }

    public function testCommandsRunOnTheMasterInTheirDatabase(): void
    {
        $client = new Client(self::$set->settings());

        $replies = $client->run([['SET', 'name', 'value'], ['GET', 'name'], ['GET', 'missing']], 3);
        [$elsewhere] = $client->run([['GET', 'name']], 4);

        self::assertSame([true, 'value', false], $replies);
        self::assertFalse($elsewhere);
        self::assertSame(self::$set->master()->port, $client->address()->port);
    }

    public function testALargeValueComesBackUnchanged(): void
    {
        $client = new Client(self::$set->settings(readTimeoutS: 10.0));
        $value = random_bytes(5_000_000);

        self::assertTrue($client->run([['ECHO', $value], ['PING']]) === [$value, true]);
    }

    public function testAWrongCommandIsAnErrorWithoutItsArguments(): void
    {
        $client = new Client(self::$set->settings());

        try {
            $client->run([['NOSUCH', 'an argument']]);
            self::fail('no error');
        } catch (CommandFailed $failure) {
            self::assertStringContainsString("ERR unknown command 'NOSUCH'", $failure->getMessage());
            self::assertStringNotContainsString('an argument', $failure->getMessage());
        }
        self::assertSame([true], $client->run([['PING']]));
    }

    public function testAWrongPasswordIsReportedAtOnceAndNotShown(): void
    {
        $client = new Client(self::$set->settings(password: 'wr0ng'));
        $start = microtime(true);

        try {
            $client->run([['PING']], waitS: 5.0);
            self::fail('no error');
        } catch (Unavailable $failure) {
            self::assertStringContainsString('WRONGPASS: check user and password', $failure->getMessage());
            self::assertStringNotContainsString('wr0ng', $failure . print_r($client, true) . var_export($failure->getTrace(), true));
        }
        self::assertLessThan(1.0, microtime(true) - $start);
    }

    public function testAUserOfTheAclLogsIn(): void
    {
        $password = 'ä >~& "x"';
        foreach (self::$set->servers as $server) {
            $server->run('ACL', 'SETUSER', 'site', 'on', ">{$password}", '~*', '+@all');
        }

        $client = new Client(self::$set->settings(user: 'site', password: $password));

        self::assertSame(['site'], $client->run([['ACL', 'WHOAMI']]));
    }

    public function testReplicasConfirmAWrite(): void
    {
        $client = new Client(self::$set->settings());

        self::assertSame([true], $client->run([['SET', 'name', 'value']], replicas: 2));
        $this->expectException(Unavailable::class);
        $this->expectExceptionMessage('2 of 3 replicas confirmed');
        $client->run([['SET', 'name', 'value']], replicas: 3, confirmS: 0.05);
    }

    public function testAKilledMasterIsReplacedWhileTheWriterWaits(): void
    {
        $client = new Client(self::$set->settings());
        $client->run([['SET', 'before', '1']], replicas: 2);

        self::$set->master()->kill();
        $client->run([['SET', 'after', '2']], waitS: 30.0, replicas: 1);

        self::assertSame(['1', '2'], $client->run([['GET', 'before'], ['GET', 'after']]));
    }

    public function testAHungMasterIsReplacedAndCostsOthersNothing(): void
    {
        $client = new Client(self::$set->settings());
        $client->run([['SET', 'before', '1']], replicas: 2);

        self::$set->master()->signal(SIGSTOP);
        $first = $this->timeOfFailure($client);
        $second = $this->timeOfFailure($client);
        $client->run([['SET', 'after', '2']], waitS: 30.0, replicas: 1);

        self::assertLessThan(0.7, $first);
        self::assertLessThan(0.05, $second);
        self::assertSame(['1', '2'], $client->run([['GET', 'before'], ['GET', 'after']]));
    }

    public function testAKeptConnectionFollowsADemotedMaster(): void
    {
        $client = new Client(self::$set->settings());
        for ($round = 1; $round <= 2; $round++) {
            $old = self::$set->master();
            $client->run([['SET', 'round', 0]]);

            self::$set->failOver();
            // Until then the old master accepts writes, and its other replica confirms them.
            $isDemoted = static fn (): bool => str_contains((string) $old->run('INFO', 'replication'), 'role:slave');
            wait_until($isDemoted, 'the old master is a replica');
            $client->run([['SET', 'round', $round]], waitS: 30.0, replicas: 1);

            self::assertSame((string) $round, self::$set->master()->run('GET', 'round'));
            self::$set->settle();
        }
    }

    public function testWhatMustNotRunTwiceIsNotRepeated(): void
    {
        $client = new Client(self::$set->settings());
        $client->run([['SET', 'count', 0], ['PING']]);

        $this->expectException(Unavailable::class);
        $this->expectExceptionMessage('does not answer in time');
        self::$set->master()->signal(SIGSTOP);
        $client->run([['INCR', 'count']], waitS: 5.0, repeat: false);
    }

    public function testCommandsAreMadeAnewForEachServer(): void
    {
        $client = new Client(self::$set->settings());
        $offsets = [];
        $commands = static function (Replication $replication) use (&$offsets): array {
            $offsets[] = [$replication->id, $replication->offset];

            return [['SET', 'name', 'value']];
        };
        $client->run($commands, replicas: 1);

        self::$set->master()->kill();
        $client->run($commands, waitS: 30.0, replicas: 1);

        self::assertTrue($client->replication()->contains(...$offsets[0]));
        self::assertNotSame($offsets[0][0], $client->replication()->id);
    }

    public function testSilentAndMissingSentinelsArePassedOver(): void
    {
        self::$set->sentinels[0]->kill();
        self::$set->sentinels[1]->signal(SIGSTOP);
        $settings = self::$set->settings(addressLifetimeS: 0.01);

        $client = new Client($settings);
        $start = microtime(true);
        self::assertSame([true], $client->run([['PING']]));
        self::assertLessThan(0.6, microtime(true) - $start);
        self::$set->sentinels[2]->kill();
        usleep(50_000);

        self::assertSame([true], (new Client($settings))->run([['PING']]), 'the last master is used');
    }

    public function testAnUnknownMasterIsNamed(): void
    {
        $client = new Client(self::$set->settings(master: 'other'));

        $this->expectException(Unavailable::class);
        $this->expectExceptionMessage('knows no master `other`');
        $client->run([['PING']]);
    }

    public function testASingleServerNeedsNoSentinel(): void
    {
        $port = self::$set->master()->port;
        $client = new Client(new \RedisHa\Sentinel\Settings(server: "127.0.0.1:{$port}", password: self::$set->password));
        self::assertSame([true], $client->run([['PING']]));

        self::$set->master()->run('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');

        self::assertSame([true], $client->run([['PING']]), 'a closed connection is opened again');
    }

    private function timeOfFailure(Client $client): float
    {
        $start = microtime(true);
        try {
            $client->run([['PING']]);
            self::fail('a hung server answers');
        } catch (Unavailable) {
            return microtime(true) - $start;
        }
    }
}

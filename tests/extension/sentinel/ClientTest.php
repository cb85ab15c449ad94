<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Address;
use RedisHa\Sentinel\Bookmark;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Connection;
use RedisHa\Sentinel\Login;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\Secret;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Tests\RedisSet;
use RedisHa\Tests\Server;

use function RedisHa\Tests\run_worker;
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
        (new Bookmark(self::$set->settings()))->write(0); // It outlasts APCu.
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

    public function testNoCommandRunsAfterAFailedSelect(): void
    {
        $client = new Client(self::$set->settings());
        $client->run([['SET', 'session', 'data']], 2);

        try {
            $client->run([['FLUSHDB']], 16);
            self::fail('there is no database 16');
        } catch (CommandFailed $failure) {
            self::assertStringContainsString('DB index is out of range', $failure->getMessage());
        }
        self::assertSame(['data'], $client->run([['GET', 'session']], 2));
    }

    public function testNoCommandRunsAfterAFailedLogin(): void
    {
        $server = new Server(sys_get_temp_dir() . '/redis-ha-open-' . bin2hex(random_bytes(4)), '', ['save ""']);
        $server->start();
        try {
            $login = new Login('site', new Secret('wrong'));
            (new Connection(new Address('127.0.0.1', $server->port), $login, null, 30.0, 30.0))->run([['SET', 'name', 'value']]);
            self::fail('there is no such user');
        } catch (Unavailable) {
            self::assertFalse($server->run('GET', 'name'), 'the user `default` needs no password');
        } finally {
            $server->remove();
        }
    }

    public function testALargeValueComesBackUnchanged(): void
    {
        $client = new Client(self::$set->settings());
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

        try {
            $client->run([['PING']], waitS: 3600.0);
            self::fail('no error');
        } catch (Unavailable $failure) {
            self::assertStringContainsString('WRONGPASS: check user and password', $failure->getMessage());
            self::assertStringNotContainsString('wr0ng', $failure . print_r($client, true) . var_export($failure->getTrace(), true));
        }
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

        self::assertSame([true], $client->run([['SET', 'name', 'value']], replicas: 2, confirmS: 60.0));
        $this->expectException(Unavailable::class);
        $this->expectExceptionMessage('of 3 replicas confirmed');
        $client->run([['SET', 'name', 'value']], replicas: 3, confirmS: 0.05);
    }

    public function testASentinelThatStillNamesTheOldMasterIsOutvoted(): void
    {
        $old = new Server(sys_get_temp_dir() . '/redis-ha-old-' . bin2hex(random_bytes(4)), self::$set->password, ['min-replicas-to-write 1']);
        $cutOff = new Server("{$old->folder}-sentinel", '', ['sentinel monitor ' . RedisSet::MASTER . " 127.0.0.1 {$old->port} 2"], true);
        $addresses = array_map(static fn (Server $one): string => "127.0.0.1:{$one->port}", [$cutOff, ...array_slice(self::$set->sentinels, 1)]);
        try {
            $old->start();
            $cutOff->start();
            $client = new Client(self::$set->settings(sentinels: $addresses));
            self::assertStringContainsString('has lost its replicas', $this->failure($client));

            self::assertSame([true], $client->run([['SET', 'name', 'value']], waitS: 30.0, replicas: 1));

            self::assertSame([true], (new Client($client->settings))->run([['PING']]), 'other processes follow');
        } finally {
            $cutOff->remove();
            $old->remove();
        }
    }

    public function testAKilledMasterIsReplacedWhileTheWriterWaits(): void
    {
        $client = new Client(self::$set->settings());
        $client->run([['SET', 'before', '1']], replicas: 2, confirmS: 60.0);

        self::$set->killMaster();
        $client->run([['SET', 'after', '2']], waitS: 60.0, replicas: 1);

        self::assertSame(['1', '2'], $client->run([['GET', 'before'], ['GET', 'after']], waitS: 60.0));
    }

    public function testAHungMasterIsReplacedAndCostsOthersNothing(): void
    {
        $client = new Client(self::$set->settings());
        $client->run([['SET', 'before', '1']], replicas: 2, confirmS: 60.0);
        $impatient = self::$set->settings(readTimeoutS: 0.2, pauseS: 3600.0);

        self::$set->master()->signal(SIGSTOP);
        $first = $this->failure(new Client($impatient));
        $second = $this->failure(new Client($impatient));
        self::$set->allowFailover();
        $client->close();
        $client->run([['SET', 'after', '2']], waitS: 60.0, replicas: 1);

        self::assertStringContainsString('does not answer in time', $first);
        self::assertStringContainsString('did not answer a moment ago', $second);
        self::assertSame(['1', '2'], $client->run([['GET', 'before'], ['GET', 'after']], waitS: 60.0));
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
            $client->run([['SET', 'round', $round]], waitS: 60.0, replicas: 1);

            self::assertSame((string) $round, self::$set->master()->run('GET', 'round'));
            self::$set->settle();
        }
    }

    public function testWhatMustNotRunTwiceIsNotRepeated(): void
    {
        $client = new Client(self::$set->settings(readTimeoutS: 0.4, addressLifetimeS: 3600.0));
        $client->run([['SET', 'count', 0]], waitS: 60.0);

        $this->expectException(Unavailable::class);
        $this->expectExceptionMessage('does not answer in time');
        self::$set->master()->signal(SIGSTOP);
        $client->run([['INCR', 'count']], waitS: 1.0, repeat: false);
    }

    public function testCommandsAreMadeAnewForEachServer(): void
    {
        $client = new Client(self::$set->settings());
        $offsets = [];
        $commands = static function (Replication $replication) use (&$offsets): array {
            $offsets[] = [$replication->id, $replication->offset];

            return [['SET', 'name', 'value']];
        };
        $client->run($commands, replicas: 2, confirmS: 60.0);

        self::$set->killMaster();
        $client->run($commands, waitS: 60.0, replicas: 1);

        self::assertTrue($client->replication()->contains(...$offsets[0]));
        self::assertNotSame($offsets[0][0], $client->replication()->id);
    }

    public function testSilentAndMissingSentinelsArePassedOver(): void
    {
        self::$set->sentinels[0]->kill();
        self::$set->sentinels[1]->signal(SIGSTOP);
        $settings = self::$set->settings(connectTimeoutS: 0.4, addressLifetimeS: 0.0);

        $client = new Client($settings);
        self::assertSame([true], $client->run([['PING']], waitS: 60.0));
        self::assertTrue($client->breaker->isOpen($settings->sentinels[1]), 'others leave the silent one alone');
        self::$set->sentinels[2]->kill();

        self::assertSame([true], (new Client($settings))->run([['PING']], waitS: 60.0), 'the last master is used');
    }

    public function testNewProcessesWithoutApcuBeginAtTheSentinelThatAnswered(): void
    {
        $settings = ['master' => RedisSet::MASTER, 'password' => self::$set->password, 'connectTimeoutS' => 1.0, 'readTimeoutS' => 30.0];
        $silent = stream_socket_server('tcp://127.0.0.1:0');
        $settings['sentinels'] = [stream_socket_get_name($silent, false), '127.0.0.1:' . self::$set->sentinels[1]->port];

        $replies = array_map(static fn (): string => run_worker('ping', $settings), range(1, 3));

        self::assertSame(['1', '1', '1'], $replies);
        self::assertNotFalse(@stream_socket_accept($silent, 0));
        self::assertFalse(@stream_socket_accept($silent, 0), 'only the first process has asked the silent one');
    }

    /** @return iterable<array{int}> */
    public static function databases(): iterable
    {
        return [[0], [5]];
    }

    /** @dataProvider databases */
    public function testASentinelAsServerIsNamedAtOnce(int $database): void
    {
        $port = self::$set->sentinels[0]->port;
        $client = new Client(self::$set->settings(sentinels: [], server: "127.0.0.1:{$port}", password: ''));

        $this->expectExceptionMessage("127.0.0.1:{$port} is a Sentinel: name it in `sentinels`");
        $client->run([['GET', 'name']], $database, waitS: 3600.0);
    }

    public function testARedisAsSentinelIsNamed(): void
    {
        $address = '127.0.0.1:' . self::$set->master()->port;
        $client = new Client(self::$set->settings(sentinels: [$address], sentinelPassword: self::$set->password));

        self::assertStringContainsString("{$address} is not a Sentinel", $this->failure($client));
    }

    public function testAReplicaAsServerIsNamed(): void
    {
        $replicas = array_filter(self::$set->servers, static fn (Server $server): bool => $server !== self::$set->master());
        $client = new Client(self::$set->settings(sentinels: [], server: '127.0.0.1:' . current($replicas)->port));

        self::assertStringContainsString('but a replica', $this->failure($client));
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
        $client = new Client(self::$set->settings(sentinels: [], server: "127.0.0.1:{$port}"));
        self::assertSame([true], $client->run([['PING']]));

        self::$set->master()->run('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');

        self::assertSame([true], $client->run([['PING']]), 'a closed connection is opened again');
    }

    private function failure(Client $client): string
    {
        try {
            $client->run([['PING']]);
            self::fail('no error');
        } catch (Unavailable $failure) {
            return $failure->getMessage();
        }
    }
}

<?php

declare(strict_types=1);

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Client;
use RedisHa\Tests\core\Services;
use RedisHa\Tests\Manual;
use RedisHa\Tests\RedisSet;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Command\StatusCommand;
use RedisHa\Typo3Sentinel\Generations;
use RedisHa\Typo3Sentinel\Locking\RedisSentinelLock;
use RedisHa\Typo3Sentinel\Session\NotAvailable;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use RedisHa\Typo3Sentinel\Setup;
use Symfony\Component\Console\Tester\CommandTester;
use TYPO3\CMS\Core\Cache\Frontend\VariableFrontend;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireException;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireWouldBlockException;
use TYPO3\CMS\Core\Locking\LockFactory;
use TYPO3\CMS\Core\Locking\LockingStrategyInterface;
use TYPO3\CMS\Core\Locking\ResourceMutex;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotCreatedException;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotFoundException;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotUpdatedException;
use TYPO3\CMS\Core\Utility\GeneralUtility;

use function RedisHa\Tests\wait_until;

/** What TYPO3's own backends do not do. */
final class ExtensionTest extends TestCase
{
    private const PASSWORD = 'a password';

    private static RedisSet $set;
    private static string $database;

    public static function setUpBeforeClass(): void
    {
        self::$set = new RedisSet();
        self::$set->start();
        self::$database = (string) tempnam(sys_get_temp_dir(), 'redis-ha-sqlite-');
    }

    public static function tearDownAfterClass(): void
    {
        self::$set->stop();
        unlink(self::$database);
    }

    protected function setUp(): void
    {
        $GLOBALS['EXEC_TIME'] = time();
        $GLOBALS['TYPO3_CONF_VARS'] = ['SYS' => ['encryptionKey' => 'a key']];
        $caches = array_fill_keys(['hash', 'pages', 'rootline', 'imagesizes'], []);
        $GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations'] = $caches;
        GeneralUtility::setContainer(new Services(self::$database));
        $this->settle();
        apcu_clear_cache();
        $this->apply();
    }

    public function testAFlushWhileRedisIsAwayIsNotForgotten(): void
    {
        $cache = $this->cache();
        $cache->set('page', 'old', ['tag']);
        $cache->set('other', 'old', ['other']);
        self::assertSame('old', $cache->get('page'));

        $this->killAll();
        $cache->flushByTag('tag');
        self::assertFalse($cache->get('page'));
        $cache->set('page', 'a copy', ['tag']);
        self::assertSame('a copy', $cache->get('page'));
        $this->settle();

        $this->afterPause();
        self::assertFalse($this->cache()->get('page'));
        self::assertFalse($this->cache()->get('other'));
    }

    public function testAWorkerFlushesAfterEachOfTenSwitchovers(): void
    {
        $worker = $this->cache();
        for ($round = 1; $round <= 10; $round++) {
            $worker->set('page', "text {$round}", ['tag']);
            self::$set->failOver();
            $this->settle();

            $worker->flushByTag('tag');

            $key = Generations::instance()->prefix('pages') . 'identData:page';
            $client = new Client(Clients::site()->settings);
            self::assertSame([0], $client->run([['EXISTS', $key]], 5, 5.0), "after switchover {$round}");
            self::assertFalse($worker->get('page'));
        }
    }

    public function testALargeFlushRemovesEverything(): void
    {
        $cache = $this->cache();
        $cache->flush();
        for ($number = 0; $number < 2500; $number++) {
            $cache->set("entry{$number}", 'data', ['all', 'tag' . $number % 3, "own{$number}"]);
        }
        $cache->set('kept', 'data', ['tag0']);

        $cache->flushByTags(['all']);

        self::assertSame(['kept'], $cache->findIdentifiersByTag('tag0'));
        self::assertSame([], $cache->findIdentifiersByTag('tag1'));
        self::assertTrue($cache->has('kept'));
        $tags = Generations::instance()->prefix('pages') . 'identTags:kept';
        self::assertGreaterThan(0, Clients::site()->run([['TTL', $tags]], 5)[0], 'tags expire with their entry');
    }

    public function testCachesWithAPrefixShareADatabase(): void
    {
        $cache = $this->cache('hash', ['keyPrefix' => 'site_']);
        $other = $this->cache('hash', ['keyPrefix' => 'site_two_']);
        $cache->set('entry', 'data', ['tag']);
        $other->set('entry', 'other data', ['tag']);

        $cache->flush();
        self::assertFalse($cache->get('entry'));
        self::assertSame('other data', $other->get('entry'));

        $this->killAll();
        $other->flush();
        $this->settle();
        $this->afterPause();
        $other->set('new', 'data', ['tag']);
        $other->collectGarbage();
        $keys = array_merge(...iterator_to_array(Clients::site()->keys('site_two_', 5), false));
        self::assertCount(3, $keys, 'only those of the new entry');
    }

    public function testOptionsOfTypo3sOwnBackendAreAccepted(): void
    {
        $port = self::$set->master()->port;
        $login = ['hostname' => 'tcp://127.0.0.1', 'port' => $port, 'password' => ['site', self::PASSWORD]];
        $cache = $this->cache('hash', $login + ['persistentConnection' => true, 'connectionTimeout' => 1, 'compression' => true]);

        $cache->set('entry', 'data');

        self::assertSame('data', $cache->get('entry'));
    }

    public function testReplicasConfirmSessionsEvenIfTheUserMayNotReadSettings(): void
    {
        $this->sessions()->set('confirmed', ['ses_userid' => 1]);

        self::assertSame(1, $this->sessions()->get('confirmed')['ses_userid']);
    }

    public function testTheSiteCanSayHowManyReplicasTheMasterDemands(): void
    {
        $sessions = new RedisSentinelSessions();
        $sessions->initialize('FE', ['database' => 2, 'minReplicas' => 3]);

        $this->expectExceptionMessage('of 3 replicas confirmed');
        $sessions->set('unconfirmed', ['ses_userid' => 1]);
    }

    public function testCachesThatMustNotBeInRedisAreRefused(): void
    {
        $this->expectExceptionMessage('`ratelimiter` cannot be in Redis: a lost entry would allow more password guesses');
        $this->cache('ratelimiter');
    }

    public function testSessionsEndByTheirHashedIdAndDoNotComeBack(): void
    {
        $sessions = $this->sessions();
        $session = $sessions->set('id', ['ses_userid' => 1, 'ses_data' => 'x']);
        self::assertTrue($sessions->remove($session['ses_id']));
        try {
            $sessions->update('id', ['ses_data' => 'y']);
            self::fail('the session is back');
        } catch (SessionNotUpdatedException) {
        }
        $this->expectException(SessionNotFoundException::class);
        $sessions->get('id');
    }

    public function testSessionsWaitForTheNextMaster(): void
    {
        $sessions = $this->sessions();
        $sessions->set('waiting', ['ses_userid' => 1, 'ses_data' => 'x']);

        self::$set->killMaster();
        for ($try = 0; $try < 12; $try++) {
            try {
                $sessions->update('waiting', ['ses_data' => 'y']);
                break;
            } catch (NotAvailable) {
                continue; // Sentinels can be slow on a busy machine.
            }
        }

        self::assertSame('y', $sessions->get('waiting')['ses_data']);
    }

    public function testWithoutRedisTheResponseIs503(): void
    {
        $sessions = $this->sessions();
        $this->killAll();
        try {
            $sessions->get('id');
            self::fail('there is no Redis');
        } catch (NotAvailable $failure) {
            self::assertContains('Retry-After: 2', $failure->getStatusHeaders());
            self::assertStringContainsString('503', implode(' ', $failure->getStatusHeaders()));
        }
        $sessions->collectGarbage(900); // A request that needs no session goes on.
    }

    public function testSessionsAreListedAndOldOnesRemoved(): void
    {
        $sessions = $this->sessions();
        self::$set->master()->run('FLUSHALL');
        $GLOBALS['EXEC_TIME'] = time() - 1000;
        $sessions->set('old', ['ses_userid' => 1]);
        $sessions->set('old visitor', ['ses_userid' => 0]);
        $GLOBALS['EXEC_TIME'] = time();
        $sessions->set('new', ['ses_userid' => 2]);
        self::assertCount(3, $sessions->getAll());

        $sessions->collectGarbage(900);
        self::assertEqualsCanonicalizing([0, 2], array_column($sessions->getAll(), 'ses_userid'));
        $sessions->collectGarbage(900, 900);
        self::assertSame([2], array_column($sessions->getAll(), 'ses_userid'));
    }

    public function testWhatCannotBeASessionIsRefused(): void
    {
        $sessions = $this->sessions();
        $sessions->set('present', ['ses_userid' => 1]);
        foreach (['set' => SessionNotCreatedException::class, 'update' => SessionNotUpdatedException::class] as $method => $class) {
            try {
                $sessions->{$method}('present', ['ses_data' => NAN]);
                self::fail('a value that JSON does not have is saved');
            } catch (SessionNotCreatedException | SessionNotUpdatedException $failure) {
                self::assertInstanceOf($class, $failure);
            }
        }
    }

    public function testTheStatusNamesWhatIsWrong(): void
    {
        $command = new CommandTester(new StatusCommand('redis:status'));
        self::assertSame(0, $command->execute([]));
        self::assertMatchesRegularExpression('/Replicas +2/', $command->getDisplay());

        self::$set->sentinels[0]->kill();
        self::assertSame(1, $command->execute([]));
        self::assertStringContainsString('does not help', $command->getDisplay());
        $this->killAll();
        self::assertSame(1, $command->execute([]));
        self::assertStringContainsString('does not answer', $command->getDisplay());
    }

    public function testLocksAreFilesWhileRedisIsAway(): void
    {
        $this->apply(oneWebServer: true);
        $kept = new RedisSentinelLock('kept');
        self::assertTrue($kept->acquire());
        $this->killAll();

        $lock = new RedisSentinelLock('file');
        self::assertTrue($lock->acquire() && $lock->acquire() && $lock->isAcquired());
        self::assertTrue($kept->isAcquired(), 'it is a file too');
        self::assertFalse($this->isFree('kept'));
        self::assertTrue($kept->release());
        self::assertTrue($lock->release());
        $lock->destroy();
        $this->settle();

        $this->afterPause();
        $next = new RedisSentinelLock('kept');
        self::assertTrue($next->acquire(), 'the lock of a process that could not release it');
        $next->destroy();
        self::assertFalse($next->isAcquired());
    }

    public function testAPageIsLockedWithoutRedisWhateverTheNumberOfWebServers(): void
    {
        $factory = new LockFactory();
        $factory->addLockingStrategy(RedisSentinelLock::class);
        $mutex = new ResourceMutex($factory);
        self::assertFalse($mutex->acquireLock('pages', '1_hash'));
        self::assertFalse($this->isFree('1_hash'), 'other web servers see the lock');
        $this->killAll();

        $mutex->releaseLock('pages');
        self::assertFalse($mutex->acquireLock('pages', '1_hash'));
        $mutex->releaseLock('pages');

        $this->expectException(LockAcquireException::class);
        $mutex->acquireLock('orders', '1');
    }

    public function testAHolderLearnsThatItsLockIsLost(): void
    {
        $lock = new RedisSentinelLock('lost');
        self::assertTrue($lock->acquire() && $lock->isAcquired());

        self::$set->master()->run('CLIENT', 'KILL', 'TYPE', 'pubsub');
        $next = new RedisSentinelLock('lost');

        self::assertTrue($next->acquire());
        self::assertFalse($lock->isAcquired());
        self::assertFalse($lock->release());
        self::assertTrue($next->isAcquired());
    }

    public function testSeveralWebServersHaveNoLocksWithoutRedis(): void
    {
        $this->killAll();
        $this->expectException(LockAcquireException::class);
        $this->expectExceptionMessage('With one web server, set `oneWebServer`');
        (new RedisSentinelLock('subject'))->acquire();
    }

    private function isFree(string $subject): bool
    {
        $mode = LockingStrategyInterface::LOCK_CAPABILITY_EXCLUSIVE | LockingStrategyInterface::LOCK_CAPABILITY_NOBLOCK;
        try {
            return (new RedisSentinelLock($subject))->acquire($mode);
        } catch (LockAcquireWouldBlockException) {
            return false;
        }
    }

    /** Bring all servers back, with the user of the site. */
    private function settle(): void
    {
        self::$set->settle();
        foreach (self::$set->servers as $server) {
            $server->run('ACL', 'SETUSER', 'site', 'on', '>' . self::PASSWORD, ...Manual::rights());
        }
    }

    private function apply(bool $oneWebServer = false): void
    {
        $sentinels = array_map(static fn ($server): string => "127.0.0.1:{$server->port}", self::$set->sentinels);
        $servers = ['sentinels' => $sentinels, 'master' => RedisSet::MASTER, 'user' => 'site', 'password' => self::PASSWORD];
        Setup::apply($servers + RedisSet::PATIENT, oneWebServer: $oneWebServer, lockLifetimeS: 3600);
    }

    /** @param array<string, mixed> $options */
    private function cache(string $identifier = 'pages', array $options = []): RedisSentinelBackend
    {
        $options += ['database' => 5];
        $isNew = (new ReflectionMethod(RedisSentinelBackend::class, '__construct'))->getNumberOfParameters() === 1;
        $backend = $isNew ? new RedisSentinelBackend($options) : new RedisSentinelBackend('production', $options);
        $backend->setCache(new VariableFrontend($identifier, $backend));

        return $backend;
    }

    private function sessions(): RedisSentinelSessions
    {
        $sessions = new RedisSentinelSessions();
        $sessions->initialize('FE', ['database' => 2]);

        return $sessions;
    }

    private function killAll(): void
    {
        foreach (self::$set->servers as $server) {
            $server->kill();
        }
    }

    /** Wait until processes use new addresses and generations. */
    private function afterPause(): void
    {
        wait_until(static function (): bool {
            try {
                return (new Client(Clients::site()->settings))->run([['PING']], waitS: 5.0) === [true];
            } catch (RedisHa\Sentinel\Unavailable) {
                return false;
            }
        }, 'a master answers', 60);
        sleep(1);
    }
}

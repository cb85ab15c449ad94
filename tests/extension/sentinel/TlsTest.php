<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Settings;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Tests\RedisSet;
use RedisHa\Tests\Server;

use function RedisHa\Tests\run_worker;
use function RedisHa\Tests\wait_until;

final class TlsTest extends TestCase
{
    private const PASSWORD = 'a "p\'ass`w$rd, #%\\ ';
    private static string $folder;
    private static Server $redis;
    private static int $port;
    /** @var resource */
    private static $relay;

    public static function setUpBeforeClass(): void
    {
        self::$folder = sys_get_temp_dir() . '/redis-ha-tls-' . bin2hex(random_bytes(4));
        self::$redis = new Server(self::$folder . '/redis', self::PASSWORD, ['save ""']);
        self::$redis->start();
        self::$port = Server::freePort();
        $certificate = self::$folder . '/certificate.pem';
        $key = openssl_pkey_new(['private_key_type' => OPENSSL_KEYTYPE_EC, 'curve_name' => 'prime256v1']);
        $request = openssl_csr_new(['commonName' => 'redis.example'], $key);
        openssl_x509_export(openssl_csr_sign($request, null, $key, 2), $signed);
        openssl_pkey_export($key, $private);
        file_put_contents($certificate, $signed . $private);
        $words = [PHP_BINARY, dirname(__DIR__) . '/tls.php', $certificate, (string) self::$port, (string) self::$redis->port];
        self::$relay = proc_open($words, [], $pipes);
        wait_until(static fn (): bool => @fsockopen('127.0.0.1', self::$port) !== false, 'the relay listens');
    }

    public static function tearDownAfterClass(): void
    {
        proc_terminate(self::$relay);
        self::$redis->remove();
        unlink(self::$folder . '/certificate.pem');
        rmdir(self::$folder);
    }

    protected function setUp(): void
    {
        apcu_clear_cache();
    }

    public function testForkedWorkersDisturbNeitherTheConnectionNorTheLockOfTheirParent(): void
    {
        $tls = self::trust();
        $settings = ['server' => '127.0.0.1:' . self::$port, 'password' => self::PASSWORD, 'tls' => $tls] + RedisSet::PATIENT;

        self::assertSame('', run_worker('readInForks', $settings));
        self::assertSame('kept', run_worker('releaseInFork', $settings));
    }

    public function testAPersistentConnectionIsReusedOnlyWithTheSameOptionsAndAuthority(): void
    {
        $tls = self::trust();
        $settings = ['server' => '127.0.0.1:' . self::$port, 'password' => self::PASSWORD, 'persistent' => true] + RedisSet::PATIENT;
        $loginsAfterRequest = static function (array $tls) use ($settings): int {
            [$statistics] = (new Client(new Settings(...$settings, tls: $tls)))->run([['INFO', 'commandstats']]);

            return (int) explode('cmdstat_auth:calls=', $statistics)[1];
        };
        $logins = $loginsAfterRequest($tls);
        self::assertSame($logins, $loginsAfterRequest($tls));

        touch($tls['cafile'], 1);
        clearstatcache();
        self::assertSame($logins + 1, $loginsAfterRequest($tls));

        $this->expectException(Unavailable::class);
        $loginsAfterRequest(['peer_name' => 'other.example'] + $tls);
    }

    public function testACertificateOfAKnownAuthorityIsAccepted(): void
    {
        $client = $this->client(self::trust());

        self::assertSame([true, 'value'], $client->run([['SET', 'name', 'value'], ['GET', 'name']], 1));
    }

    public function testAnotherCertificateIsRefusedWithTheCause(): void
    {
        foreach ([true, ['cafile' => self::$folder . '/certificate.pem', 'peer_name' => 'other.example']] as $tls) {
            apcu_clear_cache();
            try {
                $this->client($tls)->run([['PING']]);
                self::fail('the certificate is accepted');
            } catch (Unavailable $failure) {
                self::assertMatchesRegularExpression('/certificate verify failed|did not match/', $failure->getMessage());
            }
        }
    }

    public function testAServerWithoutTlsIsAcceptedOnlyIfTlsIsOptional(): void
    {
        $tls = self::trust();
        foreach ([self::$port, self::$redis->port] as $port) {
            self::assertSame([true], $this->client($tls + ['optional' => true], $port)->run([['PING']]));
        }

        $this->expectException(Unavailable::class);
        $this->client($tls, self::$redis->port, connectS: 0.3)->run([['PING']]);
    }

    public function testAHandshakeGetsMoreTimeThanAConnection(): void
    {
        $silent = stream_socket_server('tcp://127.0.0.1:0');
        $start = microtime(true);
        try {
            $this->client(true, (int) explode(':', stream_socket_get_name($silent, false))[1], connectS: 0.2)->run([['PING']]);
            self::fail('silence is taken for a handshake');
        } catch (Unavailable $failure) {
            self::assertStringContainsString('the TLS handshake timed out', $failure->getMessage());
            self::assertGreaterThan(0.55, microtime(true) - $start);
        }
    }

    public function testARequestThatWaitsKeepsItsHandshakeUntilTheDeadline(): void
    {
        $silent = stream_socket_server('tcp://127.0.0.1:0');
        try {
            $this->client(true, (int) explode(':', stream_socket_get_name($silent, false))[1], connectS: 0.2)->run([['PING']], waitS: 1.5);
            self::fail('silence is taken for a handshake');
        } catch (Unavailable) {
            self::assertNotFalse(stream_socket_accept($silent, 0));
            self::assertFalse(@stream_socket_accept($silent, 0), 'a second connection');
        }
    }

    public function testACallThatWaitsContinuesTheHandshakeOfAnEarlierCall(): void
    {
        $relay = proc_get_status(self::$relay)['pid'];

        $this->assertLateConnectionIsKept($relay, 'the TLS handshake timed out', connectS: 0.2);
    }

    public function testACallThatWaitsSkipsTheLateRepliesOfAnEarlierLogin(): void
    {
        [$info] = $this->client(self::trust())->run([['INFO', 'server']]);

        $this->assertLateConnectionIsKept((int) explode('process_id:', $info)[1], 'does not answer in time', readS: 0.2);
    }

    public function testAWrongAuthorityStopsOnlyItsOwnSiteAndStaysInTheMessage(): void
    {
        foreach (range(1, 2) as $_) {
            try {
                $this->client(true)->run([['PING']]);
                self::fail('the certificate is accepted');
            } catch (Unavailable $failure) {
                self::assertStringContainsString('certificate verify failed', $failure->getMessage());
            }
        }

        $other = $this->client(self::trust());
        self::assertSame([true], $other->run([['PING']]));
    }

    /** Freeze a process during a call that does not wait. The next call must use the same socket. */
    private function assertLateConnectionIsKept(int $process, string $error, float $connectS = 30.0, float $readS = 30.0): void
    {
        $client = $this->client(self::trust(), connectS: $connectS, readS: $readS);
        posix_kill($process, SIGSTOP);
        try {
            $client->run([['PING']]);
            self::fail('a frozen server answers');
        } catch (Unavailable $failure) {
            self::assertStringContainsString($error, $failure->getMessage());
        } finally {
            posix_kill($process, SIGCONT);
        }
        $streams = array_keys(get_resources('stream'));

        self::assertSame(['second'], $client->run([['ECHO', 'second']], waitS: 30.0));
        self::assertSame([], array_diff(array_keys(get_resources('stream')), $streams));
    }

    /** @return array<string, string> */
    private static function trust(): array
    {
        return ['cafile' => self::$folder . '/certificate.pem', 'peer_name' => 'redis.example'];
    }

    /** @param array<string, mixed>|bool $tls */
    private function client(array|bool $tls, ?int $port = null, float $connectS = 30.0, float $readS = 30.0): Client
    {
        $port ??= self::$port;

        $limits = ['connectTimeoutS' => $connectS, 'readTimeoutS' => $readS];

        return new Client(new Settings(...$limits, server: "127.0.0.1:{$port}", password: self::PASSWORD, tls: $tls));
    }
}

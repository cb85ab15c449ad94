<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Address;
use RedisHa\Sentinel\Socket;
use RedisHa\Sentinel\Unavailable;

/** Replies that end early, because the server hangs or dies. */
final class SocketTest extends TestCase
{
    private const REPLY = "*6\r\n+OK\r\n:-12\r\n$-1\r\n*-1\r\n$0\r\n\r\n*1\r\n$5\r\na\r\n\0b\r\n";

    public function testAWholeReplyIsRead(): void
    {
        self::assertSame([true, -12, false, false, '', ["a\r\n\0b"]], $this->read(self::REPLY));
    }

    public function testAReplyThatEndsAtAnyByteIsAFailure(): void
    {
        for ($length = 0; $length < strlen(self::REPLY); $length++) {
            foreach ([true, false] as $hangs) {
                try {
                    $this->read(substr(self::REPLY, 0, $length), $hangs);
                    self::fail("{$length} bytes are taken for a reply");
                } catch (Unavailable $failure) {
                    self::assertSame([true, $hangs], [$failure->isMaybeDone, $failure->isSilent]);
                }
            }
        }
    }

    public function testTheTimeoutGrowsWithTheSizeOfAReply(): void
    {
        $start = microtime(true);
        try {
            $this->read("\$3000000\r\nthe beginning");
            self::fail('the beginning is taken for a reply');
        } catch (Unavailable) {
            self::assertGreaterThan(0.25, microtime(true) - $start);
        }
    }

    public function testALargeCommandAndTheNextOneHaveMoreTime(): void
    {
        $listener = stream_socket_server('tcp://127.0.0.1:0');
        $socket = new Socket(Address::parse(stream_socket_get_name($listener, false), 0), null, 5.0);
        $start = microtime(true);
        try {
            $socket->write([['SET', 'key', str_repeat('x', 1_000_000)]], 0.005);
            $socket->write([['GET', 'key']], 0.005);
            $socket->read();
            self::fail('silence is taken for a reply');
        } catch (Unavailable) {
            self::assertGreaterThan(0.08, microtime(true) - $start);
        }
    }

    public function testAnotherKindOfServerIsNamed(): void
    {
        $this->expectExceptionMessage('does not answer like Redis');
        $this->read("HTTP/1.1 400 Bad Request\r\n");
    }

    private function read(string $reply, bool $hangs = true): mixed
    {
        $path = sys_get_temp_dir() . '/redis-ha-socket-' . bin2hex(random_bytes(4));
        $listener = stream_socket_server("unix://{$path}");
        $socket = new Socket(new Address($path, 0), null, 5.0);
        $server = stream_socket_accept($listener);
        unlink($path);
        $socket->write([['GET', 1]], 0.005);
        self::assertSame("*2\r\n$3\r\nGET\r\n$1\r\n1\r\n", fread($server, 100));
        fwrite($server, $reply);
        if (!$hangs) {
            fclose($server);
        }

        return $socket->read();
    }
}

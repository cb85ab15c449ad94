<?php

declare(strict_types=1);

namespace RedisHa\Tests;

use Redis;
use RedisException;
use RuntimeException;

/** A Redis or Sentinel process on this machine, in a folder of its own. */
final class Server
{
    public const NO_PROGRAM = 'no Redis server: install redis-server or valkey-server, or set REDIS_HA_SERVER to its path';

    public readonly int $port;
    /** @var resource|null */
    private $process = null;

    /** @param list<string> $lines its configuration */
    public function __construct(
        public readonly string $folder,
        public readonly string $password,
        private readonly array $lines,
        private readonly bool $isSentinel = false,
    ) {
        $this->port = self::freePort();
    }

    /** Return the path of the server, null if there is none. */
    public static function program(): ?string
    {
        foreach (array_filter([getenv('REDIS_HA_SERVER')]) ?: ['redis-server', 'valkey-server'] as $name) {
            $inPath = array_map(static fn (string $folder): string => "{$folder}/{$name}", explode(':', (string) getenv('PATH')));
            foreach (array_filter(str_contains($name, '/') ? [$name] : $inPath, is_executable(...)) as $path) {
                return $path;
            }
        }

        return null;
    }

    /** Return a port that no outgoing connection takes while its server is down. */
    public static function freePort(): int
    {
        static $taken = [];
        do {
            $port = random_int(10_000, 15_999);
        } while (isset($taken[$port]) || !@stream_socket_server("tcp://127.0.0.1:{$port}"));
        $taken[$port] = true;

        return $port;
    }

    /** Write a word of a configuration so that it may hold any character. */
    public static function quote(string $word): string
    {
        return '"' . preg_replace_callback('/./s', static fn (array $found): string => sprintf('\\x%02x', ord($found[0])), $word) . '"';
    }

    public function start(): void
    {
        $file = "{$this->folder}/server.conf";
        if (!is_file($file)) {
            mkdir($this->folder, 0700, true);
            $lines = [
                "port {$this->port}",
                'bind 127.0.0.1',
                "dir {$this->folder}",
                "logfile {$this->folder}/log",
                ...($this->password === '' ? [] : ['requirepass ' . self::quote($this->password)]),
                ...$this->lines,
            ];
            file_put_contents($file, implode("\n", $lines) . "\n");
        }
        $program = self::program() ?? throw new RuntimeException(self::NO_PROGRAM);
        $words = [$program, $file, ...($this->isSentinel ? ['--sentinel'] : [])];
        $process = proc_open($words, [1 => ['file', '/dev/null', 'w'], 2 => ['file', '/dev/null', 'w']], $pipes);
        if ($process === false) {
            throw new RuntimeException("cannot start {$program}");
        }
        $this->process = $process;
        wait_until(fn (): bool => $this->answers(), "{$program} answers on port {$this->port}");
    }

    public function kill(): void
    {
        if ($this->process !== null) {
            $this->signal(SIGKILL);
            proc_close($this->process);
            $this->process = null;
        }
    }

    /** Kill it and remove its files. */
    public function remove(): void
    {
        $this->kill();
        array_map('unlink', (array) glob("{$this->folder}/*"));
        @rmdir($this->folder);
    }

    public function signal(int $signal): void
    {
        posix_kill(proc_get_status($this->process)['pid'], $signal);
    }

    /** Let a stopped server continue while the test waits for it. */
    public function resumeAfter(float $seconds): void
    {
        exec(sprintf('(sleep %.2F; kill -CONT %d) > /dev/null 2>&1 &', $seconds, proc_get_status($this->process)['pid']));
    }

    public function isRunning(): bool
    {
        return $this->process !== null;
    }

    /** Run a command with a connection of its own. */
    public function run(string|int ...$command): mixed
    {
        $redis = new Redis();
        $redis->connect('127.0.0.1', $this->port, 30.0, null, 0, 30.0);
        if ($this->password !== '') {
            $redis->rawCommand('AUTH', $this->password);
        }

        return $redis->rawCommand(...array_map('strval', $command));
    }

    private function answers(): bool
    {
        try {
            return $this->run('PING') === true;
        } catch (RedisException) {
            return false;
        }
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use SensitiveParameter;

/**
 * Writes commands and reads replies in Redis's protocol, RESP2.
 *
 * It does not use php-redis. If a server hangs in the middle of a value, version 5.3.7 ignores the read timeout.
 * If the rest arrives later, it writes to the wrong place in memory.
 */
final class Socket
{
    private const BUFFER_BYTES = 65_536;
    /** How fast a busy server copies, saves and replicates a value at least. Timeouts grow by that time. */
    private const BYTES_PER_S = 10_000_000;

    /** @var resource */
    private $stream;
    private readonly int|false $process;
    private float $timeoutS = 0.0;
    /** The server still saves and replicates a large value after its reply, which delays the next commands. */
    private float $busyUntil = 0.0;

    /**
     * @param array<string, mixed>|null $tls PHP's SSL context options; null without TLS
     * @throws Unavailable there is no connection
     */
    public function __construct(private readonly Address $address, #[SensitiveParameter] ?array $tls, float $timeoutS)
    {
        $url = $address->port === 0 ? "unix://{$address->host}" : ($tls === null ? 'tcp' : 'tls') . "://{$address}";
        $options = ['socket' => ['tcp_nodelay' => true], 'ssl' => ($tls ?? []) + ['peer_name' => $address->host]];
        // Only the first warning has the cause of a failed TLS handshake.
        $warnings = [];
        set_error_handler(static function (int $level, string $message) use (&$warnings): bool {
            $warnings[] = trim((string) preg_replace('/^\w+\(\):|\s+/', ' ', $message));

            return true;
        });
        $start = microtime(true);
        try {
            $stream = stream_socket_client($url, $code, $cause, $timeoutS, context: stream_context_create($options));
        } finally {
            restore_error_handler();
        }
        if ($stream === false) {
            $cause = $cause ?: $warnings[0] ?? 'no connection';
            throw new Unavailable("{$address}: {$cause}", isSilent: microtime(true) - $start >= $timeoutS);
        }
        stream_set_chunk_size($stream, self::BUFFER_BYTES);
        $this->stream = $stream;
        $this->process = getmypid();
    }

    /**
     * @param list<list<int|float|string>> $commands
     * @param float $timeoutS how long the server may be silent from now on; large values add to it
     * @throws Unavailable the server did not get them all
     */
    public function write(#[SensitiveParameter] array $commands, float $timeoutS): void
    {
        [$pieces, $text, $largeBytes] = [[], '', 0];
        foreach ($commands as $words) {
            $text .= '*' . count($words) . "\r\n";
            foreach ($words as $word) {
                $length = strlen((string) $word);
                if ($length <= self::BUFFER_BYTES) {
                    $text .= "\${$length}\r\n{$word}\r\n";
                    continue;
                }
                // It is sent as it is: copies could exceed `memory_limit`.
                array_push($pieces, "{$text}\${$length}\r\n", (string) $word);
                $text = "\r\n";
                $largeBytes += $length;
            }
        }
        $pieces[] = $text;
        unset($commands); // PHP 8.1 would show the password in a stack trace.
        if (!$this->isOpen()) {
            throw new Unavailable("{$this->address}: the connection is closed");
        }
        $now = microtime(true);
        $this->busyUntil = max($this->busyUntil, $now + $largeBytes / self::BYTES_PER_S);
        $this->setTimeout($timeoutS + $this->busyUntil - $now);
        foreach ($pieces as $piece) {
            if (@fwrite($this->stream, $piece) !== strlen($piece)) {
                throw $this->interruption();
            }
        }
    }

    /**
     * Return the next reply: true for a status such as OK, false for nil.
     *
     * @throws Unavailable it is incomplete
     * @throws CommandFailed it is an error; the message is the server's
     */
    public function read(): mixed
    {
        $line = @fgets($this->stream);
        if ($line === false || $line[-1] !== "\n") {
            throw $this->interruption();
        }
        $number = (int) substr($line, 1);

        return match ($line[0]) {
            '$' => $number < 0 ? false : $this->readString($number),
            '*' => $number < 0 ? false : $this->readList($number),
            ':' => $number,
            '+' => true,
            '-' => throw new CommandFailed(substr($line, 1, -2)),
            default => throw new Unavailable("{$this->address} does not answer like Redis: check the port and `tls`"),
        };
    }

    /** Say whether this process can use it. A forked process would read the replies of others. */
    public function isOpen(): bool
    {
        return $this->process === getmypid() && is_resource($this->stream) && !feof($this->stream);
    }

    public function closeOnExec(): void
    {
        Descriptor::closeOnExec($this->stream);
    }

    public function close(): void
    {
        if (is_resource($this->stream)) {
            fclose($this->stream);
        }
    }

    private function setTimeout(float $seconds): void
    {
        $this->timeoutS = $seconds;
        stream_set_timeout($this->stream, 0, (int) ($seconds * 1e6));
    }

    private function readString(int $length): string
    {
        if ($length > self::BUFFER_BYTES) {
            $this->setTimeout($this->timeoutS + $length / self::BYTES_PER_S);
        }
        $text = (string) @stream_get_contents($this->stream, $length);
        if (strlen($text) < $length || @fgets($this->stream) !== "\r\n") {
            throw $this->interruption();
        }

        return $text;
    }

    /** @return list<mixed> */
    private function readList(int $count): array
    {
        $list = [];
        while ($count-- > 0) {
            $list[] = $this->read();
        }

        return $list;
    }

    private function interruption(): Unavailable
    {
        $isSilent = stream_get_meta_data($this->stream)['timed_out'];
        $cause = $isSilent ? 'does not answer in time' : 'has closed the connection';

        return new Unavailable("{$this->address} {$cause}", isMaybeDone: true, isSilent: $isSilent);
    }
}

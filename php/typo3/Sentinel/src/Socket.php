<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use Closure;
use SensitiveParameter;

/**
 * Writes commands and reads replies in Redis's protocol, RESP2.
 *
 * It does not use php-redis. If a server hangs in the middle of a value, version 5.3.7 ignores the read timeout.
 * If the rest arrives later, it writes to the wrong place in memory.
 */
final class Socket
{
    /** A TLS handshake needs processor time on both machines, so it gets this much longer than a connection. */
    public const HANDSHAKE_EXTRA_S = 0.4;

    private const BUFFER_BYTES = 65_536;
    /** How fast a busy server copies, saves and replicates a value at least. Timeouts grow by that time. */
    private const BYTES_PER_S = 10_000_000;
    /** How often a caller that waits for a late reply is asked whether to go on. */
    private const POLL_S = 0.1;

    /**
     * A persistent stream outlives all variables, and a fatal error skips destructors. So the stream carries its own
     * state, as its chunk size. Any other size is PHP's default for a new stream.
     */
    private const IN_USE = self::BUFFER_BYTES;
    private const REUSABLE = self::BUFFER_BYTES + 1;

    /** Whether an earlier owner, usually another request, has opened it and logged in. */
    public readonly bool $isReused;
    /** @var resource */
    private $stream;
    private readonly int $process;
    private float $timeoutS = 0.0;
    /** The server still saves and replicates a large value after its reply, which delays the next commands. */
    private float $busyUntil = 0.0;
    /** The first warning of a step of the handshake. Only that one has the cause. */
    private string $warning = '';
    /** The TLS versions to offer; null once no handshake is due. */
    private ?int $cryptoMethod = null;
    private float $handshakeLeftS;
    private bool $hasReadSinceWrite = false;

    /**
     * @param array<string, mixed>|null $tls PHP's SSL context options; null without TLS
     * @param Slot|null $slot makes the connection persistent
     * @param bool $defersHandshake the caller runs `finishHandshake()`
     * @throws Unavailable there is no connection
     */
    public function __construct(
        private readonly Address $address,
        #[SensitiveParameter]
        ?array $tls,
        float $timeoutS,
        float $handshakeExtraS = self::HANDSHAKE_EXTRA_S,
        private ?Slot $slot = null,
        bool $defersHandshake = false,
    ) {
        if (!function_exists('stream_socket_client')) {
            throw new Unavailable('PHP cannot connect: remove stream_socket_client from disable_functions', isPassing: false);
        }
        set_error_handler($this->noteWarning(...));
        try {
            while (($state = $this->connect($tls, $timeoutS)) === self::IN_USE) {
                fclose($this->stream); // Write nothing: new bytes could complete a half-sent value.
            }
            $this->isReused = $state === self::REUSABLE;
            $this->handshakeLeftS = $timeoutS + $handshakeExtraS;
            if (!$this->isReused && $tls !== null && $address->port !== 0) {
                $this->cryptoMethod = is_int($tls['crypto_method'] ?? null) ? $tls['crypto_method'] : STREAM_CRYPTO_METHOD_TLS_CLIENT;
            }
            if (!$defersHandshake) {
                $this->finishHandshake();
            }
        } catch (Unavailable $failure) {
            $this->close();
            throw $failure;
        } finally {
            restore_error_handler();
        }
        $this->process = System::processId();
    }

    /**
     * Run the TLS handshake, if one is due. After a timeout, another call continues it.
     *
     * @param (Closure(): bool)|null $keepsWaiting asked when the handshake is late; true waits a moment longer
     * @throws Unavailable it is late, or has failed
     */
    public function finishHandshake(?Closure $keepsWaiting = null): void
    {
        if ($this->cryptoMethod === null) {
            return;
        }
        set_error_handler($this->noteWarning(...));
        try {
            if (!$this->handshake($this->cryptoMethod, $keepsWaiting)) {
                throw $this->handshakeFailure();
            }
            $this->cryptoMethod = null;
        } finally {
            restore_error_handler();
        }
    }

    /** Return true if any part of a reply to the last commands has been read. */
    public function hasReadSinceWrite(): bool
    {
        return $this->hasReadSinceWrite;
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
        stream_set_chunk_size($this->stream, self::IN_USE);
        $this->hasReadSinceWrite = false;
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
     * @param (Closure(): bool)|null $keepsWaiting asked when the reply is late; true waits a moment longer
     * @throws Unavailable it is incomplete
     * @throws CommandFailed it is an error; the message is the server's
     */
    public function read(?Closure $keepsWaiting = null): mixed
    {
        $line = $this->readLine($keepsWaiting);
        $number = (int) substr($line, 1);

        return match ($line[0]) {
            '$' => $number < 0 ? false : $this->readString($number, $keepsWaiting),
            '*' => $number < 0 ? false : $this->readList($number, $keepsWaiting),
            ':' => $number,
            '+' => true,
            '-' => throw new CommandFailed(substr($line, 1, -2)),
            default => throw new Unavailable("{$this->address} does not answer like Redis: check the port and `tls`"),
        };
    }

    /** Return true if this process can use it. A forked process would read the replies of others. */
    public function isOpen(): bool
    {
        return $this->process === System::processId() && is_resource($this->stream) && !feof($this->stream);
    }

    /** Let a later request use it, unless something is written first. All replies must have been read. */
    public function allowReuse(): void
    {
        stream_set_chunk_size($this->stream, self::REUSABLE);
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
        $this->slot = null;
    }

    /**
     * Open the stream, or take the one in the slot. Mark it as in use, and return its former state.
     *
     * @param array<string, mixed>|null $tls
     * @throws Unavailable there is no connection
     */
    private function connect(#[SensitiveParameter] ?array $tls, float $timeoutS): int
    {
        $address = $this->address;
        $url = $address->port === 0 ? "unix://{$address->host}" : "tcp://{$address}";
        $flags = STREAM_CLIENT_CONNECT;
        if ($this->slot !== null) {
            $url .= "/{$this->slot->name}";
            $flags |= STREAM_CLIENT_PERSISTENT;
        }
        $options = ['socket' => ['tcp_nodelay' => true], 'ssl' => ($tls ?? []) + ['peer_name' => $address->host]];
        $start = microtime(true);
        $stream = stream_socket_client($url, $code, $cause, $timeoutS, $flags, stream_context_create($options));
        if ($stream === false) {
            throw new Unavailable("{$address}: " . ($cause ?: 'no connection'), isSilent: microtime(true) - $start >= $timeoutS);
        }
        $this->stream = $stream;

        return stream_set_chunk_size($stream, self::IN_USE);
    }

    /**
     * Start TLS. In blocking mode, PHP would apply the timeout of the connection.
     *
     * Only the wait for the server counts, not the time that a busy web server needs for its own part.
     *
     * @throws Unavailable the server does not answer in time
     */
    private function handshake(int $method, ?Closure $keepsWaiting): bool
    {
        stream_set_blocking($this->stream, false);
        while (($result = $this->continueHandshake($method)) === 0) {
            if ($this->handshakeLeftS <= 0 && ($keepsWaiting === null || !$keepsWaiting())) {
                throw new Unavailable("{$this->address}: the TLS handshake timed out", isSilent: true);
            }
            $waitS = $this->handshakeLeftS > 0 ? min($this->handshakeLeftS, self::POLL_S) : self::POLL_S;
            [$readable, $none, $start] = [[$this->stream], null, microtime(true)];
            if (!function_exists('stream_select') || stream_select($readable, $none, $none, 0, (int) ($waitS * 1e6)) === false) {
                System::sleep(0.001); // select() takes no descriptor above 1023.
            }
            $this->handshakeLeftS -= min(microtime(true) - $start, $waitS);
        }

        return $result && stream_set_blocking($this->stream, true);
    }

    /** Return whether the handshake has succeeded, or 0 while it is unfinished. */
    private function continueHandshake(int $method): bool|int
    {
        $this->warning = '';
        $result = stream_socket_enable_crypto($this->stream, true, $method);

        // PHP reports a timeout if one step takes longer than a connection may, as on a busy web server. It can go on.
        return str_contains($this->warning, 'Handshake timed out') ? 0 : $result;
    }

    private function noteWarning(int $level, string $message): bool
    {
        $this->warning = $this->warning ?: trim((string) preg_replace('/^\w+\(\):|\s+/', ' ', $message));

        return true;
    }

    /** A Redis with too many clients cannot say so before the handshake. It just closes the connection. */
    private function handshakeFailure(): Unavailable
    {
        return preg_match('/^$|^SSL: |unexpected eof/', $this->warning)
            ? new Unavailable("{$this->address} has closed a new connection: it has reached `maxclients`, or is stopping", isFull: true)
            : new Unavailable("{$this->address}: {$this->warning}");
    }

    private function setTimeout(float $seconds): void
    {
        $this->timeoutS = $seconds;
        stream_set_timeout($this->stream, 0, (int) ($seconds * 1e6));
    }

    /** @return non-empty-string */
    private function readLine(?Closure $keepsWaiting): string
    {
        $line = (string) @fgets($this->stream);
        while ($line === '' || $line[-1] !== "\n") {
            $this->hasReadSinceWrite = $this->hasReadSinceWrite || $line !== '';
            $this->extendTimeout($keepsWaiting);
            $line .= @fgets($this->stream);
        }
        $this->hasReadSinceWrite = true;

        return $line;
    }

    private function readString(int $length, ?Closure $keepsWaiting): string
    {
        if ($length > self::BUFFER_BYTES) {
            $this->setTimeout($this->timeoutS + $length / self::BYTES_PER_S);
        }
        $text = (string) @stream_get_contents($this->stream, $length);
        while (strlen($text) < $length) {
            $this->extendTimeout($keepsWaiting);
            $text .= @stream_get_contents($this->stream, $length - strlen($text));
        }
        if ($this->readLine($keepsWaiting) !== "\r\n") {
            throw $this->interruption();
        }

        return $text;
    }

    /** @throws Unavailable the connection is closed, or the caller does not wait any longer */
    private function extendTimeout(?Closure $keepsWaiting): void
    {
        $interruption = $this->interruption();
        if (!$interruption->isSilent || $keepsWaiting === null || !$keepsWaiting()) {
            throw $interruption;
        }
        $this->setTimeout(self::POLL_S);
    }

    /** @return list<mixed> */
    private function readList(int $count, ?Closure $keepsWaiting): array
    {
        $list = [];
        while ($count-- > 0) {
            $list[] = $this->read($keepsWaiting);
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

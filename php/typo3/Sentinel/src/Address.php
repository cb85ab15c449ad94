<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use InvalidArgumentException;

/** The address of a server: a host with its port, or the path of a Unix socket with port 0. */
final class Address
{
    public function __construct(public readonly string $host, public readonly int $port)
    {
    }

    /** @throws InvalidArgumentException the text is not an address */
    public static function parse(string $text, int $defaultPort): self
    {
        $text = trim($text);
        if (str_starts_with($text, '/')) {
            return new self($text, 0);
        }
        // More than one colon without brackets is an IPv6 address without a port.
        $isBareIpv6 = substr_count($text, ':') > 1 && !str_starts_with($text, '[');
        $pattern = '/^(?:\[(?<v6>[0-9A-Fa-f:.]+)\]|(?<host>[^\s:\/\[\]]+))(?::(?<port>\d{1,5}))?$/';
        if ($isBareIpv6 && filter_var($text, FILTER_VALIDATE_IP, FILTER_FLAG_IPV6) !== false) {
            return new self($text, $defaultPort);
        }
        $isAddress = preg_match($pattern, $text, $parts) === 1;
        $port = (int) ($parts['port'] ?? $defaultPort);
        if (!$isAddress || $port < 1 || $port > 65535) {
            throw new InvalidArgumentException(
                "`{$text}` is not an address: write HOST, HOST:PORT, [IPV6]:PORT or the path of a socket",
            );
        }

        return new self(($parts['v6'] ?? '') ?: ($parts['host'] ?? ''), $port);
    }

    public function equals(self $other): bool
    {
        return $this->host === $other->host && $this->port === $other->port;
    }

    public function __toString(): string
    {
        if ($this->port === 0) {
            return $this->host;
        }

        return (str_contains($this->host, ':') ? "[{$this->host}]" : $this->host) . ":{$this->port}";
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/** Spares all processes the wait for a server that did not answer. After a pause one of them tests it. */
final class Breaker
{
    private const MEMORY_S = 60;
    private const TEST_S = 2;

    public function __construct(private readonly Memory $memory, private readonly float $pauseS)
    {
    }

    /** Return true if this process may connect to the server. */
    public function allows(Address $address): bool
    {
        $end = $this->memory->get("down {$address}");
        if ($end === null) {
            return true;
        }

        return microtime(true) >= $end && $this->memory->add("test {$address}", true, self::TEST_S);
    }

    public function isOpen(Address $address): bool
    {
        return $this->memory->get("down {$address}") !== null;
    }

    /** Return why the server is skipped. */
    public function cause(Address $address): string
    {
        $cause = $this->memory->get("cause {$address}");

        return is_string($cause) ? "{$cause} (a moment ago)" : "{$address} did not answer a moment ago";
    }

    /** @param string|null $cause the error, unless the server was silent */
    public function failed(Address $address, ?string $cause = null): void
    {
        $this->memory->set("cause {$address}", $cause, self::MEMORY_S);
        $this->memory->set("down {$address}", microtime(true) + $this->pauseS, self::MEMORY_S);
        $this->memory->delete("test {$address}");
    }

    public function answered(Address $address): void
    {
        if ($this->isOpen($address)) {
            $this->memory->delete("down {$address}");
            $this->memory->delete("test {$address}");
        }
    }
}

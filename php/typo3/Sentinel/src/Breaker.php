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

    public function failed(Address $address): void
    {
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

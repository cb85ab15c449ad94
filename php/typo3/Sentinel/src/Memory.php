<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/**
 * Values that the processes of a web server share through APCu.
 * Without APCu, as usually on the command line, each process has its own.
 */
final class Memory
{
    /** @var array<string, array{mixed, float}> values with the time when they expire */
    private static array $own = [];

    /** Whether other processes see the values. */
    public readonly bool $isShared;

    public function __construct(private readonly string $prefix)
    {
        $this->isShared = function_exists('apcu_enabled') && apcu_enabled();
    }

    /** Return a value, null if there is none. */
    public function get(string $name): mixed
    {
        if ($this->isShared) {
            $value = apcu_fetch($this->prefix . $name, $isFound);

            return $isFound ? $value : null;
        }
        [$value, $end] = self::$own[$this->prefix . $name] ?? [null, 0.0];

        return microtime(true) < $end ? $value : null;
    }

    public function set(string $name, mixed $value, int $lifetimeS): void
    {
        if ($this->isShared) {
            apcu_store($this->prefix . $name, $value, $lifetimeS);
        } else {
            self::$own[$this->prefix . $name] = [$value, microtime(true) + $lifetimeS];
        }
    }

    /** Set a value if there is none; false if there is one. */
    public function add(string $name, mixed $value, int $lifetimeS): bool
    {
        if ($this->isShared) {
            return apcu_add($this->prefix . $name, $value, $lifetimeS);
        }
        if ($this->get($name) !== null) {
            return false;
        }
        $this->set($name, $value, $lifetimeS);

        return true;
    }

    public function delete(string $name): void
    {
        if ($this->isShared) {
            apcu_delete($this->prefix . $name);
        }
        unset(self::$own[$this->prefix . $name]);
    }
}

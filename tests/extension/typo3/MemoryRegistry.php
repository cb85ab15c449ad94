<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use RedisHa\Typo3Sentinel\Registry;

/** The rows of a site's database. A clone is a dump of it. */
final class MemoryRegistry extends Registry
{
    /** @var array<string, string> */
    private array $rows = [];

    public function read(): array
    {
        return $this->rows;
    }

    public function replace(string $key, ?string $old, string $new): bool
    {
        $this->rows[$key] = $new;

        return true;
    }

    public function remove(string $key): void
    {
        unset($this->rows[$key]);
    }
}

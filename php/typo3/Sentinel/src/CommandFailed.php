<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use RuntimeException;

/** Redis refused a command because it is wrong. Another try would fail too. */
final class CommandFailed extends RuntimeException
{
}

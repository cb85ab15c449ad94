<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/** A user of Redis with its password. An empty user is `default`; an empty password means no login. */
final class Login
{
    public function __construct(public readonly string $user, public readonly Secret $password)
    {
    }

    /** @return list<string> the command AUTH */
    public function command(): array
    {
        return ['AUTH', ...($this->user === '' ? [] : [$this->user]), $this->password->reveal()];
    }
}

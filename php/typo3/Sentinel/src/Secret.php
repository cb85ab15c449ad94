<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use LogicException;
use SensitiveParameter;
use WeakMap;

/** A password that no dump, export, stack trace or serialised object shows. */
final class Secret
{
    /** @var WeakMap<self, string>|null the texts, outside of the objects */
    private static ?WeakMap $texts = null;

    public function __construct(#[SensitiveParameter] string $text)
    {
        self::$texts ??= new WeakMap();
        self::$texts[$this] = $text;
    }

    public function reveal(): string
    {
        return self::$texts[$this] ?? '';
    }

    public function isEmpty(): bool
    {
        return $this->reveal() === '';
    }

    /** Return a text without this password. */
    public function mask(string $text): string
    {
        return $this->isEmpty() ? $text : str_replace($this->reveal(), '***', $text);
    }

    public function __serialize(): never
    {
        throw new LogicException('a password cannot be serialised');
    }

    private function __clone()
    {
    }
}

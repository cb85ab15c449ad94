<?php

declare(strict_types=1);

namespace RedisHa\Tests;

/** What the manual of the extension says. */
final class Manual
{
    /** @return list<string> the ACL rules of the site's user */
    public static function rights(): array
    {
        $text = (string) file_get_contents(dirname(__DIR__, 2) . '/php/typo3/Documentation/Index.rst');
        $unwrapped = (string) preg_replace('/\s+/', ' ', $text);
        if (!preg_match('/needs the rights ``(.+?)``/', $unwrapped, $found)) {
            throw new \RuntimeException('Index.rst does not say which rights the user needs');
        }

        return explode(' ', $found[1]);
    }
}

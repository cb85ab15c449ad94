<?php

declare(strict_types=1);

namespace RedisHa\Site\Page;

use TYPO3\CMS\Core\Attribute\AsAllowedCallable;

/** An uncached part: the time and a random number, which differ in each request. */
final class Now
{
    #[AsAllowedCallable]
    public function show(): string
    {
        $number = random_int(1, PHP_INT_MAX);
        $time = sprintf('%.6F', microtime(true));
        $clock = date('H:i:s T');

        return "<p id=\"now\" data-time=\"$time\" data-number=\"$number\">It is $clock.</p>";
    }
}

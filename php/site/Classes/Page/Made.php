<?php

declare(strict_types=1);

namespace RedisHa\Site\Page;

use Psr\Http\Message\ServerRequestInterface;
use TYPO3\CMS\Core\Attribute\AsAllowedCallable;

/** The time when TYPO3 rendered this page: the age of its cache entry. */
final class Made
{
    #[AsAllowedCallable]
    public function show(string $content, array $settings, ServerRequestInterface $request): string
    {
        $page = $request->getAttribute('routing')?->getPageId();

        return sprintf('<p id="made">page %d rendered at %s</p>', $page, date_create()->format('H:i:s.u T'));
    }
}

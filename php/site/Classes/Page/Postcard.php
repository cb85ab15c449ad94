<?php

declare(strict_types=1);

namespace RedisHa\Site\Page;

use TYPO3\CMS\Frontend\ContentObject\ContentObjectRenderer;
use TYPO3\CMS\Frontend\ContentObject\DataProcessorInterface;

/** A form that saves its fields in the frontend session. */
final class Postcard implements DataProcessorInterface
{
    private const KEY = 'redis_ha_site_postcard';
    private const LENGTH = 500;

    public function process(
        ContentObjectRenderer $cObj,
        array $contentObjectConfiguration,
        array $processorConfiguration,
        array $processedData,
    ): array {
        $request = $cObj->getRequest();
        $user = $request->getAttribute('frontend.user');
        $fields = (array)$request->getParsedBody();
        $draft = ['to' => self::text($fields['to'] ?? ''), 'text' => self::text($fields['text'] ?? '')];
        $lengths = array_map(mb_strlen(...), $draft);
        $isValid = min($lengths) > 0 && max($lengths) <= self::LENGTH;
        if ($isValid) {
            $user->setKey('ses', self::KEY, $draft);
        }

        return [
            'saved' => $user->getKey('ses', self::KEY),
            'draft' => $isValid ? [] : $draft,
            'isRefused' => !$isValid && $request->getMethod() === 'POST',
            'length' => self::LENGTH,
        ];
    }

    /** Browsers count a line break as one character, and send two. */
    private static function text(mixed $value): string
    {
        return is_string($value) ? trim(str_replace("\r\n", "\n", mb_scrub($value))) : '';
    }
}

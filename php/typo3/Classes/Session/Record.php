<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Session;

/**
 * A session as JSON, which is the format of TYPO3's own Redis backend.
 *
 * JSON takes only UTF-8. So a field with other bytes is stored twice: in Base64, and in its usual place with a question
 * mark for each such byte. TYPO3's backend and earlier releases read the latter. Its length is the same, so they can
 * unserialize all other values in it.
 */
final class Record
{
    private const ORIGINALS = 'base64';

    /** @param array<mixed> $session */
    public static function encode(array $session): string|false
    {
        $originals = [];
        foreach ($session as $field => $value) {
            if (is_string($value) && !self::isText($value)) {
                $originals[$field] = base64_encode($value);
                $session[$field] = self::asText($value);
            }
        }

        return json_encode($originals === [] ? $session : [self::ORIGINALS => $originals] + $session);
    }

    /** @return array<mixed>|null null if this is not a session */
    public static function decode(string $json): ?array
    {
        $session = json_decode($json, true);
        if (!is_array($session)) {
            return null;
        }
        /** @var array<string, string> $originals */
        $originals = $session[self::ORIGINALS] ?? [];
        unset($session[self::ORIGINALS]);
        foreach (array_map(base64_decode(...), $originals) as $field => $bytes) {
            // An earlier release keeps the original when it changes the field.
            if (self::asText((string) $bytes) === ($session[$field] ?? null)) {
                $session[$field] = $bytes;
            }
        }

        return $session;
    }

    private static function isText(string $bytes): bool
    {
        return preg_match('//u', $bytes) === 1;
    }

    private static function asText(string $bytes): string
    {
        return (string) preg_replace_callback(
            '/[\x80-\xFF]+/',
            static fn (array $found): string => self::isText($found[0]) ? $found[0] : str_repeat('?', strlen($found[0])),
            $bytes,
        );
    }
}

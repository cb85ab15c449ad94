<?php

declare(strict_types=1);

namespace RedisHa\Session;

use RedisHa\Sentinel\System;
use RedisHa\Unavailable;

/** The response and the log entry of a request whose session is not available. */
final class ErrorPage
{
    private const RETRY_AFTER_S = 2;
    private const BODY = "This site cannot reach its sessions at the moment. Please try again in a few seconds.\n";
    private const LOCKED_BODY = "Another request has locked your session, perhaps in another tab. Please try again when it has finished.\n";

    public static function log(string $problem, Unavailable $failure): void
    {
        $note = headers_sent() && PHP_SAPI !== 'cli' ? ' (after the page had been sent)' : '';
        System::log("redis-ha: {$problem}: {$failure->getMessage()}{$note}");
    }

    /** Do not send the session ID, because nothing is saved under it. Other cookies are still sent. */
    public static function dropSessionCookie(): void
    {
        if (headers_sent()) {
            return;
        }
        $cookies = preg_grep('/^Set-Cookie:/i', headers_list()) ?: [];
        header_remove('Set-Cookie');
        foreach ($cookies as $cookie) {
            if (!str_starts_with($cookie, 'Set-Cookie: ' . session_name() . '=')) {
                header($cookie, replace: false);
            }
        }
    }

    /** End the request with 503. The application cannot catch this. */
    public static function send(?Unavailable $failure = null): never
    {
        if (!headers_sent()) {
            while (ob_get_level() > 0 && @ob_end_clean()) {
                continue;
            }
            http_response_code(503);
            header('Retry-After: ' . self::RETRY_AFTER_S);
            header('Cache-Control: no-store');
            header('Content-Type: text/plain; charset=utf-8');
            header_remove('Content-Length');
            header_remove('Location');
            echo $failure?->isLockConflict ? self::LOCKED_BODY : self::BODY;
        }
        exit;
    }
}

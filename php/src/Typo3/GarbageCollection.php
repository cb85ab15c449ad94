<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

/** When TYPO3's scheduler last ran the garbage collection of each cache class, and of the sessions. */
final class GarbageCollection
{
    public const SESSIONS = 'redis:sessions';
    /** The sample site has a command of its own for that. */
    private const SESSION_COMMANDS = '/\b(redis|site):sessions\b/';
    private const TASK = 'CachingFrameworkGarbageCollectionTask';

    /**
     * @param array<string, mixed> $connection the site's database
     * @param list<string> $classes the cache backends, and `SESSIONS`. A task handles only the classes that it lists.
     * @return array<string, mixed>
     */
    public static function report(#[\SensitiveParameter] array $connection, array $classes): array
    {
        try {
            $database = Database::open($connection);
            $tasks = $database->rows('SELECT * FROM tx_scheduler_task WHERE disable = 0 AND deleted = 0');
        } catch (\Throwable $error) {
            return ['lacks_scheduler' => isset($database), 'trouble' => match (true) {
                isset($database) => "the site's database has no tasks of the scheduler",
                $error->getMessage() === 'could not find driver' => "this PHP has no driver for the site's database",
                default => "the site's database does not answer",
            }];
        }
        $times = [];
        foreach ($classes as $class) {
            $rows = array_filter($tasks, static fn(array $row): bool => self::handles($row, $class));
            $times[$class] = $rows === []
                ? null
                : max(array_map(static fn(array $row): int => (int)($row['lastexecution_time'] ?? 0), $rows));
        }
        return ['ran' => $times, 'now' => time()];
    }

    /** @param array<string, mixed> $row a task: with a list of classes in TYPO3 14, a serialised object before */
    private static function handles(array $row, string $class): bool
    {
        $text = str_replace('\\\\', '\\', implode("\n", array_map('strval', $row)));
        if ($class === self::SESSIONS) {
            return preg_match(self::SESSION_COMMANDS, $text) === 1;
        }
        return str_contains($text, self::TASK)
            && preg_match('/(?<![\w\\\\])\\\\?' . preg_quote($class, '/') . '(?![\w\\\\])/', $text);
    }
}

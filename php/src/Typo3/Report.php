<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

/**
 * The Redis settings of a TYPO3 site as JSON, without passwords.
 *
 * The site's settings are PHP files, which run as they do in the site. Each configured server is tried as the
 * site uses it, and the scheduler's tasks are read from the site's database.
 */
final class Report
{
    /**
     * Print the report or an error.
     *
     * @param array{variables?: array<string, string>, marks?: array<string, int>} $environment
     * @return int the exit status
     */
    public static function print(string $folder, #[\SensitiveParameter] array $environment): int
    {
        ini_set('display_errors', '0');
        error_reporting(0);
        ob_start();
        try {
            $variables = Variables::set($environment['variables'] ?? [], $environment['marks'] ?? []);
            $report = self::create(Site::load($folder), $variables);
            $status = 0;
        } catch (\Throwable $error) {
            $report = ['error' => self::place($error) . $error->getMessage()];
            $status = 2;
        }
        ob_end_clean();
        echo json_encode($report, JSON_PRESERVE_ZERO_FRACTION | JSON_INVALID_UTF8_SUBSTITUTE | JSON_FORCE_OBJECT), "\n";
        return $status;
    }

    /** Return the line of the site's own code that caused an error; empty if there is none. */
    private static function place(\Throwable $error): string
    {
        $places = [['file' => $error->getFile(), 'line' => $error->getLine()], ...$error->getTrace()];
        foreach ($places as ['file' => $file, 'line' => $line]) {
            if (is_file((string)$file) && !preg_match(Variables::PACKAGES, $file)) {
                return "$file, line $line: ";
            }
        }
        return '';
    }

    /** @return array<string, mixed> */
    private static function create(Site $site, Variables $variables): array
    {
        $report = [
            'typo3' => $site->version,
            'php' => PHP_VERSION,
            'apcu' => extension_loaded('apcu') && filter_var(ini_get('apc.enabled'), FILTER_VALIDATE_BOOL),
            'socket_timeout_s' => (int)ini_get('default_socket_timeout'),
        ];
        $test = $variables->hasMarks() ? null : new ConnectionTest($site);
        $caches = $site->caches();
        foreach (['caches' => $caches, 'sessions' => $site->sessions(), 'locks' => $site->locks()] as $kind => $parts) {
            $report[$kind] = [];
            foreach ($parts as $name => $part) {
                $report[$kind][$name] = $part->report($variables) + ($test?->run((string)$name, $part) ?? []);
            }
        }
        if ($test === null) {
            return $report;
        }
        foreach (array_keys($caches) as $name) {
            $report['caches'][$name]['lost_groups'] = $site->lostGroups((string)$name);
        }
        $classes = array_map(static fn(Part $part): string => $part->backend, $caches);
        $jobs = [...array_values(array_unique($classes)), ...($report['sessions'] === [] ? [] : [GarbageCollection::SESSIONS])];
        $report['install_tool_address'] = $test->runForInstallTool();
        return $report + Traces::ofExtension($site) + [
            'servers' => $test->servers(),
            'garbage' => GarbageCollection::report($site->database(), $jobs),
            'fallbacks' => Traces::fallbacks($site->folder),
            'ignores_local_settings' => $report['sessions'] + $caches !== [] && Traces::ignoresLocalSettings($site->folder),
            'variables' => $variables->missing($site->folder),
            'unread' => Variables::unreadFiles($site->folder),
            'modes' => $site->modes(),
        ];
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

/** How far TYPO3's setup has come, from the settings and the database of the site. */
enum SetupState: string
{
    /** There are no settings and no tables. */
    case None = 'none';
    /** The setup was interrupted: there is no account and no page. */
    case Half = 'half';
    case Done = 'done';
    /** There are pages, but no settings or no account. It needs repair by hand. */
    case Strange = 'strange';

    /** @param array<string, mixed> $connection the database, if the settings name none */
    public static function of(string $folder, #[\SensitiveParameter] array $connection): self
    {
        $file = "$folder/config/system/settings.php";
        $settings = is_file($file) ? (array)require $file : null;
        $configured = $settings['DB']['Connections']['Default'] ?? [];
        $isConfigured = isset($configured['dbname']) || isset($configured['path']);
        $connection = $isConfigured ? $configured : ($connection ?: self::sqlite($folder));
        $pages = self::count($connection, 'pages');
        if ($isConfigured && self::count($connection, 'be_users') > 0) {
            return self::Done;
        }
        if ($pages > 0) {
            return self::Strange;
        }
        return $settings === null && $pages === null ? self::None : self::Half;
    }

    /** @return array<string, mixed> the SQLite database in the folder of the site; empty if there is none */
    private static function sqlite(string $folder): array
    {
        $paths = glob("$folder/var/sqlite/*.sqlite") ?: [];
        return $paths === [] ? [] : ['driver' => 'pdo_sqlite', 'path' => $paths[0]];
    }

    /**
     * Count the rows of a table; null if there is no such table.
     *
     * @param array<string, mixed> $connection
     */
    private static function count(#[\SensitiveParameter] array $connection, string $table): ?int
    {
        if ($connection === []) {
            return null;
        }
        $database = Database::open($connection);
        try {
            return $database->count($table);
        } catch (\RuntimeException) {
            return null;
        }
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

use RedisHa\Typo3Sentinel\Registry;
use RedisHa\Typo3Sentinel\Setup;
use RedisHa\Typo3Sentinel\Status\OtherSites;
use RedisHa\Typo3Sentinel\Status\WebServers;
use TYPO3\CMS\Core\Core\Environment;

/** What running processes have noted. The settings alone do not show whether web servers and other sites use them. */
final class Traces
{
    private const FALLBACK = 'redis-fallback-';

    /** @return list<array{path: string, cause: string, age_s: int}> the notes of processes that worked without Redis */
    public static function fallbacks(Folder $folder): array
    {
        $var = class_exists(Environment::class, false) ? Environment::getVarPath() : "$folder->root/var";
        $names = array_filter(scandir($var) ?: [], static fn(string $name): bool => str_starts_with($name, self::FALLBACK));
        return array_map(static fn(string $name): array => [
            'path' => "$var/$name",
            'cause' => trim((string)file_get_contents("$var/$name")),
            'age_s' => time() - (int)filemtime("$var/$name"),
        ], array_values($names));
    }

    /** Return true if the site has a `redis.local.php` that its settings have not loaded. */
    public static function ignoresLocalSettings(Folder $folder): bool
    {
        $path = realpath("$folder->system/redis.local.php");
        return $path !== false && !in_array($path, get_included_files(), true);
    }

    /** @return array<string, mixed> the site's web servers and other sites; empty if its extension cannot tell */
    public static function ofExtension(Site $site): array
    {
        if (!class_exists(Setup::class, false) || Setup::places() === [] || !class_exists(OtherSites::class)) {
            return [];
        }
        $traces = [];
        try {
            $database = Database::open($site->database());
            $traces['web_servers'] = (new WebServers(self::registry($database, WebServers::NAMESPACE)))->count();
            $traces['other_sites'] = OtherSites::present(self::registry($database, OtherSites::NAMESPACE))->find();
        } catch (\Throwable) {
            // Other findings name the server that does not answer, or the missing driver.
        }
        return $traces;
    }

    /** Return a registry that can read without TYPO3's database layer, which only a booted TYPO3 has. */
    private static function registry(Database $database, string $namespace): Registry
    {
        $query = "SELECT entry_key, entry_value FROM sys_registry WHERE entry_namespace = '$namespace'";
        return new class ($database, $query) extends Registry {
            public function __construct(private readonly Database $database, private readonly string $query)
            {
            }

            protected function rows(): array
            {
                return array_column($this->database->rows($this->query), 'entry_value', 'entry_key');
            }
        };
    }
}

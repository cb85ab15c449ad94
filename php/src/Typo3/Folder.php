<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

/** The folder of a TYPO3 site, with its settings and packages. */
final class Folder
{
    /** Folders with settings: in Composer's layout, and in the classic one. */
    private const SYSTEM = ['config/system', 'typo3conf/system', 'public/typo3conf/system'];
    private const FILES = ['settings.php', 'additional.php'];
    /** The same files in TYPO3 11 and older. */
    private const OLD_FOLDERS = ['typo3conf', '*/typo3conf'];
    private const OLD_NAMES = [
        'settings.php' => 'LocalConfiguration.php',
        'additional.php' => 'AdditionalConfiguration.php',
    ];
    /** These versions of TYPO3 move the old files to the new folder at the next request. */
    private const MOVING_VERSIONS = [12, 13];
    private const VERSION_FILES = ['vendor/typo3/cms-core', 'typo3/sysext/core', '*/typo3/sysext/core'];
    private const KNOWN_EXTENSIONS = '#(/typo3/cms-[\w-]+|distributed[-_]locks|redis[-_]sentinel)/[^/]+$#';
    private const SUBFOLDERS = ['*', '*/*', '*/*/*'];
    private const MOST_SUGGESTIONS = 3;

    /** @param string $system the folder with the settings */
    private function __construct(public readonly string $root, public readonly string $system)
    {
    }

    /** @throws \RuntimeException there is no site. The message suggests another folder. */
    public static function find(string $path): self
    {
        $root = realpath($path);
        if ($root === false) {
            $account = self::account();
            throw new \RuntimeException("$path: no such folder, or the account `$account` may not enter it");
        }
        $system = self::findSystem($root);
        $folder = new self($root, "$root/" . ($system ?? self::SYSTEM[0]));
        if ($system === null && $folder->files() === []) {
            throw new \RuntimeException("$path: " . $folder->explain());
        }
        return $folder;
    }

    /** @return array<string, string> the paths of the existing settings files, by name */
    public function files(): array
    {
        $paths = [];
        $isMoving = in_array($this->majorVersion(), self::MOVING_VERSIONS, true);
        foreach (self::FILES as $name) {
            $path = is_file("$this->system/$name") ? "$this->system/$name" : ($isMoving ? $this->oldFile($name) : null);
            if ($path !== null) {
                $paths[$name] = $path;
            }
        }
        return $paths;
    }

    /** Return the path of a settings file of TYPO3 11; null if there is none. */
    private function oldFile(string $name): ?string
    {
        return $this->firstFile(self::OLD_FOLDERS, self::OLD_NAMES[$name]);
    }

    /** @param list<string> $folders patterns below the root */
    private function firstFile(array $folders, string $name): ?string
    {
        foreach ($folders as $folder) {
            if ($files = glob("$this->root/$folder/$name")) {
                return $files[0];
            }
        }
        return null;
    }

    /** Return the path of Composer's autoloader; null if the packages are not installed. */
    public function autoloader(): ?string
    {
        $vendor = $this->readJson('composer.json')['config']['vendor-dir'] ?? 'vendor';
        foreach ([$vendor, 'vendor', 'typo3_src/vendor'] as $folder) {
            $path = str_starts_with($folder, '/') ? $folder : "$this->root/$folder";
            if (is_file("$path/autoload.php")) {
                return "$path/autoload.php";
            }
        }
        return null;
    }

    /** @return list<string> the file `ext_localconf.php` of each extension whose settings the check does not know */
    public function extensionFiles(): array
    {
        $vendor = dirname($this->autoloader() ?? "$this->root/vendor/autoload.php");
        $paths = [];
        foreach (["$this->root/packages/*", "{$this->web()}/typo3conf/ext/*", "$vendor/*/*"] as $folder) {
            array_push($paths, ...(glob("$folder/ext_localconf.php") ?: []));
        }
        $unknown = preg_grep(self::KNOWN_EXTENSIONS, $paths, PREG_GREP_INVERT);
        return array_values(array_unique(array_map(realpath(...), $unknown)));
    }

    /** Return the document root of the web server. */
    public function web(): string
    {
        $folder = $this->readJson('composer.json')['extra']['typo3/cms']['web-dir'] ?? 'public';
        return is_dir("$this->root/$folder") ? "$this->root/$folder" : $this->root;
    }

    /** Return the version of TYPO3 from its code or Composer's files; null if they name none or several. */
    public function version(): ?string
    {
        $code = $this->firstFile(self::VERSION_FILES, 'Classes/Information/Typo3Version.php');
        if ($code !== null && preg_match("/VERSION = '([\d.]+)'/", (string)file_get_contents($code), $match)) {
            return $match[1];
        }
        foreach ($this->readJson('composer.lock')['packages'] ?? [] as $package) {
            if ($package['name'] === 'typo3/cms-core') {
                return ltrim($package['version'], 'v');
            }
        }
        return preg_match_all('/\d+\.\d+/', $this->required(), $matches) === 1 ? $matches[0][0] : null;
    }

    /** Return the lowest major version that is possible; 0 if it is unknown. */
    private function majorVersion(): int
    {
        return preg_match('/\d+/', $this->version() ?? $this->required(), $match) ? (int)$match[0] : 0;
    }

    /** Return the versions of TYPO3 that composer.json allows. */
    private function required(): string
    {
        $required = $this->readJson('composer.json')['require'] ?? [];
        return (string)($required['typo3/cms-core'] ?? $required['typo3/minimal'] ?? $required['typo3/cms'] ?? '');
    }

    /** @return array<string, mixed> */
    private function readJson(string $name): array
    {
        $path = "$this->root/$name";
        return is_readable($path) ? (array)json_decode((string)file_get_contents($path), true) : [];
    }

    private static function findSystem(string $root): ?string
    {
        // A repository may have `additional.php` only: `settings.php` is different on each server.
        $files = is_file("$root/composer.json") ? self::FILES : ['settings.php'];
        foreach (self::SYSTEM as $folder) {
            foreach ($files as $name) {
                if (self::isReadable($root, "$folder/$name")) {
                    return $folder;
                }
            }
        }
        return null;
    }

    /** Explain why a folder has no site, and suggest another one. */
    private function explain(): string
    {
        $old = $this->oldFile('settings.php');
        if ($old !== null && $this->majorVersion() > max(self::MOVING_VERSIONS)) {
            return "TYPO3 {$this->majorVersion()} does not read $old: move it to " . self::SYSTEM[0] . '/settings.php';
        }
        if ($old !== null) {
            $version = $this->version() ?? '11 or older';
            return "TYPO3 $version, because of $old: name a site of TYPO3 12.4 or newer";
        }
        $sites = self::findSites($this->root);
        return 'no TYPO3 here: no ' . self::SYSTEM[0] . '/settings.php; name '
            . ($sites === [] ? 'the folder that contains `config`' : implode(' or ', $sites));
    }

    /** @return list<string> the next folder above that has a site, otherwise folders below */
    private static function findSites(string $root): array
    {
        for ($parent = dirname($root); $parent !== dirname($parent); $parent = dirname($parent)) {
            if (self::hasSettings($parent)) {
                return [$parent];
            }
        }
        foreach (self::SUBFOLDERS as $pattern) {
            if ($sites = array_filter(glob("$root/$pattern", GLOB_ONLYDIR) ?: [], self::hasSettings(...))) {
                return array_slice(array_values($sites), 0, self::MOST_SUGGESTIONS);
            }
        }
        return [];
    }

    private static function hasSettings(string $folder): bool
    {
        $paths = array_map(static fn(string $system): string => "$folder/$system/settings.php", self::SYSTEM);
        return array_filter($paths, is_file(...)) !== [];
    }

    /** @throws \RuntimeException the file may exist, but this account cannot read it */
    private static function isReadable(string $root, string $file): bool
    {
        $path = $root;
        foreach (['', ...explode('/', $file)] as $name) {
            $path .= $name === '' ? '' : "/$name";
            if (!file_exists($path)) {
                return false;
            }
            if (is_dir($path) ? !is_executable($path) : !is_readable($path)) {
                $account = self::account();
                throw new \RuntimeException("$path: the account `$account` may not read it");
            }
        }
        return true;
    }

    private static function account(): string
    {
        $account = function_exists('posix_geteuid') ? posix_getpwuid(posix_geteuid()) : false;
        return $account['name'] ?? get_current_user();
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

use Composer\Autoload\ClassLoader;
use Composer\InstalledVersions;
use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Configuration\ConfigurationManager;
use TYPO3\CMS\Core\Core\ClassLoadingInformation;
use TYPO3\CMS\Core\Core\Environment;
use TYPO3\CMS\Core\Core\SystemEnvironmentBuilder;
use TYPO3\CMS\Core\Information\Typo3Version;
use TYPO3\CMS\Core\Utility\ArrayUtility;

/** A TYPO3 site with its settings, loaded as the site itself loads them. */
final class Site
{
    /** Keys with secret values, at any level of the settings. */
    private const SECRETS = ['password', 'encryptionKey', 'installToolPassword'];
    private const INSTALL_TOOL_HANDLER = 'TYPO3\CMS\Install\Service\Session\RedisSessionHandler';

    /** @var array<string, mixed> */
    private readonly array $settings;

    /** @param array<string, mixed> $defaults */
    private function __construct(
        public readonly Folder $folder,
        public readonly ?string $version,
        private readonly array $defaults,
    ) {
        $this->settings = self::readFiles($folder, $defaults);
    }

    /** @throws \RuntimeException there is no site, or its settings need packages that are not installed */
    public static function load(string $path): self
    {
        $folder = Folder::find($path);
        $autoloader = $folder->autoloader();
        $loader = $autoloader === null ? null : require $autoloader;
        if (class_exists(SystemEnvironmentBuilder::class)) {
            return self::loadWithTypo3($folder, $loader);
        }
        try {
            return new self($folder, $folder->version(), Defaults::of($folder->version()));
        } catch (\Error $error) {
            if (!preg_match('/not found|undefined|\bnull\b/i', $error->getMessage())) {
                throw $error;
            }
            $reason = "its settings need packages that are not installed here ({$error->getMessage()})";
            throw new \RuntimeException("$path: $reason: run `composer install`, or name the installed site");
        }
    }

    private static function loadWithTypo3(Folder $folder, mixed $loader): self
    {
        foreach (['TYPO3_PATH_APP' => $folder->root, 'TYPO3_PATH_ROOT' => $folder->web()] as $name => $path) {
            getenv($name) || putenv("$name=$path");
        }
        SystemEnvironmentBuilder::run(0, SystemEnvironmentBuilder::REQUESTTYPE_CLI);
        if (!Environment::isComposerMode() && $loader instanceof ClassLoader) {
            // In classic mode TYPO3 has its own list of the classes of extensions.
            ClassLoadingInformation::setClassLoader($loader);
            ClassLoadingInformation::registerClassLoadingInformation();
        }
        $defaults = (new ConfigurationManager())->getDefaultConfiguration();
        return new self($folder, (new Typo3Version())->getVersion(), $defaults);
    }

    /**
     * @param array<string, mixed> $defaults
     * @return array<string, mixed>
     */
    private static function readFiles(Folder $folder, array $defaults): array
    {
        defined('TYPO3') || define('TYPO3', true);
        // The printed settings then leave no note of a fallback.
        defined('RedisHa\ONLY_READS_SETTINGS') || define('RedisHa\ONLY_READS_SETTINGS', true);
        $files = $folder->files();
        $settings = isset($files['settings.php']) ? require $files['settings.php'] : [];
        if (!is_array($settings)) {
            throw new \RuntimeException("{$files['settings.php']}: returns no array");
        }
        if (class_exists(ArrayUtility::class)) {
            ArrayUtility::mergeRecursiveWithOverrule($defaults, $settings);
        } else {
            $defaults = array_replace_recursive($defaults, $settings);
        }
        $GLOBALS['TYPO3_CONF_VARS'] = $defaults;
        if (isset($files['additional.php'])) {
            require $files['additional.php'];
        }
        return $GLOBALS['TYPO3_CONF_VARS'];
    }

    /** Return whether all classes of the site are available, because Composer has installed it. */
    public function isComplete(): bool
    {
        return class_exists(SystemEnvironmentBuilder::class, false) && class_exists(InstalledVersions::class)
            && (InstalledVersions::isInstalled('typo3/cms-core') || InstalledVersions::isInstalled('typo3/cms'));
    }

    /** @return array<string, mixed> the settings of the database connection */
    public function database(): array
    {
        return $this->settings['DB']['Connections']['Default'] ?? [];
    }

    /** @return array<string, Part> the caches in Redis, by name */
    public function caches(): array
    {
        return $this->parts('cache', $this->settings['SYS']['caching']['cacheConfigurations'] ?? []);
    }

    /** @return list<string> the groups that a cache has by default, but not in the settings */
    public function lostGroups(string $cache): array
    {
        $groups = static fn(array $settings): array
            => (array)($settings['SYS']['caching']['cacheConfigurations'][$cache]['groups'] ?? []);
        return array_values(array_diff($groups($this->defaults), $groups($this->settings), ['all']));
    }

    /** @return array<string, Part> the sessions in Redis: `BE` and `FE` */
    public function sessions(): array
    {
        return $this->parts('session', $this->settings['SYS']['session'] ?? []);
    }

    /** Return the server of the Install Tool's sessions; null unless TYPO3's own Redis handler keeps them. */
    public function installToolServer(): ?Server
    {
        $handler = $this->settings['BE']['installToolSessionHandler'] ?? [];
        if (ltrim((string)($handler['className'] ?? ''), '\\') !== self::INSTALL_TOOL_HANDLER) {
            return null;
        }
        $options = (array)($handler['options'] ?? []);
        $renamed = ['hostname' => $options['host'] ?? null, 'password' => $options['authentication'] ?? []];
        // Probe with a read: a write would fail on a replica before we learn its role.
        return new Server($renamed + $options, ['EXISTS', 'redis-ha']);
    }

    /** @return array<string, Part> the locks in Redis, by strategy or `redis` for b13/distributed-locks */
    public function locks(): array
    {
        $locking = $this->settings['SYS']['locking'] ?? [];
        $options = $locking['redis'] ?? null;
        $isUsed = is_array($options) && empty($options['disabled'])
            && (!$this->isComplete() || class_exists(Part::LOCKS));
        $strategies = [];
        foreach (array_filter($locking['strategies'] ?? [], is_array(...)) as $class => $strategy) {
            if ($class !== Part::LOCKS) {
                // Some strategies have their options in a table `options`, others beside their priority.
                $strategies[$class] = $strategy + ['backend' => $class, 'options' => $strategy];
            }
        }
        if (class_exists(Setup::class, false) && Setup::lockDatabase() !== null) {
            $class = Part::EXTENSION_CLASSES['lock'];
            $strategies[$class] = ['backend' => $class, 'options' => ['database' => Setup::lockDatabase()]];
        }
        $locks = $isUsed ? ['redis' => new Part('lock', 'redis', Part::LOCKS, $options)] : [];
        return $locks + $this->parts('lock', $strategies);
    }

    /** @return array<string, int> the modes of the settings files that contain secrets */
    public function modes(): array
    {
        $secrets = $this->secrets();
        $modes = [];
        foreach ($this->folder->files() as $name => $path) {
            $text = (string)file_get_contents($path);
            if (str_replace($secrets, '', $text) !== $text) {
                $modes[$name] = fileperms($path) & 0o777;
            }
        }
        return $modes;
    }

    /** @return list<string> the secrets as PHP strings, in both kinds of quotes */
    private function secrets(): array
    {
        $secrets = [];
        $settings = $this->settings;
        array_walk_recursive($settings, static function (mixed $value, int|string $key) use (&$secrets): void {
            if (in_array($key, self::SECRETS, true) && is_string($value) && $value !== '') {
                array_push($secrets, "'$value'", "\"$value\"");
            }
        });
        return $secrets;
    }

    /**
     * @param array<string, mixed> $configurations
     * @return array<string, Part>
     */
    private function parts(string $kind, array $configurations): array
    {
        $parts = [];
        foreach (array_filter($configurations, is_array(...)) as $name => $configuration) {
            $options = (array)($configuration['options'] ?? []);
            $beside = $kind === 'lock' ? [] : array_diff_key($configuration, ['options' => true]);
            $part = new Part($kind, (string)$name, (string)($configuration['backend'] ?? ''), $options, $beside);
            if ($part->isRedis()) {
                $parts[(string)$name] = $part;
            }
        }
        return $parts;
    }
}

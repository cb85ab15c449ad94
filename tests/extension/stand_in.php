<?php

/* The few classes of TYPO3 that the settings and the extension need, for machines without its packages. */

declare(strict_types=1);

namespace TYPO3\CMS\Core\Core {
    final class Environment
    {
        public static function getVarPath(): string
        {
            return SITE_FOLDER;
        }

        public static function getProjectPath(): string
        {
            return self::getVarPath();
        }
    }
}

namespace TYPO3\CMS\Core\Cache\Frontend {
    class VariableFrontend
    {
        public function __construct(protected string $identifier, protected object $backend)
        {
            $backend->cacheIdentifier = $identifier;
        }

        public function __call(string $name, array $arguments): mixed
        {
            return $this->backend->{$name}(...$arguments);
        }
    }
}

namespace TYPO3\CMS\Core\Cache\Backend {
    interface TaggableBackendInterface
    {
    }

    abstract class AbstractBackend
    {
        public string $cacheIdentifier;
        protected ?object $logger = null;
        protected int $defaultLifetime = 3600;

        public function __construct(array $options)
        {
            foreach ($options as $name => $value) {
                method_exists($this, "set{$name}") && $this->{"set{$name}"}($value);
            }
        }
    }

    /** It knows no tags: each removal empties the cache. */
    class FileBackend extends AbstractBackend
    {
        public function set(string $identifier, string $data): void
        {
            @mkdir("cache/data/{$this->cacheIdentifier}", recursive: true);
            file_put_contents("cache/data/{$this->cacheIdentifier}/{$identifier}", $data);
        }

        public function get(string $identifier): string|false
        {
            return @file_get_contents("cache/data/{$this->cacheIdentifier}/{$identifier}");
        }

        public function __call(string $removal, array $arguments): bool
        {
            return array_map(unlink(...), glob("cache/data/{$this->cacheIdentifier}/*")) !== [];
        }
    }

    /** Like TYPO3's, it does nothing without a connection. Each removal empties the cache. */
    class RedisBackend extends AbstractBackend
    {
        protected bool $connected = false;
        private \Redis $redis;

        public function __construct(array $options)
        {
            $this->redis = new \Redis();
            try {
                $this->connected = $this->redis->connect($options['hostname'], $options['port']);
                $this->redis->auth($options['password']);
            } catch (\RedisException) {
            }
        }

        public function set(string $identifier, string $data): void
        {
            $this->connected && $this->redis->set($identifier, $data);
        }

        public function get(string $identifier): string|false
        {
            return $this->connected ? $this->redis->get($identifier) : false;
        }

        public function __call(string $removal, array $arguments): bool
        {
            return $this->connected && $this->redis->flushDB();
        }
    }
}

namespace TYPO3\CMS\Core\Session\Backend {
    interface SessionBackendInterface
    {
    }

    interface HashableSessionBackendInterface
    {
    }

    class DatabaseSessionBackend
    {
        public function hash(string $id): string
        {
            return sha1($id);
        }
    }
}

namespace TYPO3\CMS\Core\Session\Backend\Exception {
    class SessionNotCreatedException extends \Exception
    {
    }

    class SessionNotFoundException extends \Exception
    {
    }

    class SessionNotUpdatedException extends \Exception
    {
    }
}

namespace TYPO3\CMS\Core\Error\Http {
    class ServiceUnavailableException extends \Exception
    {
    }
}

namespace TYPO3\CMS\Core\Session {
    class SessionManager
    {
        public function invalidateAllSessionsByUserId(Backend\SessionBackendInterface $backend, int $userId)
        {
            foreach (array_keys(array_column($backend->getAll(), 'ses_userid', 'ses_id'), $userId) as $id) {
                $backend->remove($id);
            }
        }
    }
}

namespace TYPO3\CMS\Core\Database {
    class Connection
    {
        public const PARAM_LOB = 0;
        public const PARAM_STR = 0;

        public function getParams(): array
        {
            return ['driver' => 'pdo_sqlite'];
        }

        public function fetchAllKeyValue(string $query, array $values): array
        {
            return $this->run($query, $values)->fetchAll(\PDO::FETCH_KEY_PAIR);
        }

        public function executeStatement(string $query, array $values): int
        {
            return $this->run($query, $values)->rowCount();
        }

        public function isTransactionActive(): bool
        {
            return false;
        }

        private function run(string $query, array $values): \PDOStatement
        {
            $database = new \PDO('sqlite:' . SITE_FOLDER . '/site.sqlite');
            $database->exec('CREATE TABLE IF NOT EXISTS sys_registry (entry_namespace, entry_key, entry_value)');
            $statement = $database->prepare($query);
            $statement->execute($values);

            return $statement;
        }
    }

    class ConnectionPool
    {
        public function getConnectionForTable(): Connection
        {
            return new Connection();
        }
    }
}

namespace TYPO3\CMS\Core\Utility {
    class GeneralUtility
    {
        public static function makeInstance(string $class): object
        {
            return new ($GLOBALS['TYPO3_CONF_VARS']['SYS']['Objects'][$class]['className'] ?? $class)();
        }
    }
}

namespace {
    require __DIR__ . '/bootstrap.php';

    define('SITE_FOLDER', getcwd()); // php-fpm leaves it before the last destructors run.

    function pages(): object
    {
        $cache = $GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations']['pages'];
        $frontend = $cache['frontend'] ?? TYPO3\CMS\Core\Cache\Frontend\VariableFrontend::class;

        return new $frontend('pages', new $cache['backend']($cache['options']));
    }

    function sessions(): object
    {
        $settings = $GLOBALS['TYPO3_CONF_VARS']['SYS']['session']['FE'];
        $backend = new $settings['backend']();
        $backend->initialize('FE', $settings['options']);

        return $backend;
    }
}

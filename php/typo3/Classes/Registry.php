<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel;

use Closure;
use Doctrine\DBAL\DriverManager;
use Doctrine\DBAL\Exception as DatabaseException;
use Doctrine\DBAL\Exception\ConnectionLost;
use Doctrine\DBAL\Exception\UniqueConstraintViolationException;
use RedisHa\Sentinel\System;
use RuntimeException;
use TYPO3\CMS\Core\Database\Connection;
use TYPO3\CMS\Core\Database\ConnectionPool;
use TYPO3\CMS\Core\Utility\GeneralUtility;

/**
 * The extension's rows of `sys_registry`.
 *
 * They stay out of the caller's transaction. It would lock them until its end, read old values, and might undo a change.
 * TYPO3's own methods are not used: they look the table up in a cache, which may be in Redis.
 */
class Registry
{
    /** @var array<int, Connection> by process: a forked one must neither use nor close its parent's */
    private array $own = [];

    public function __construct(private readonly string $namespace = 'redis_sentinel')
    {
    }

    /**
     * @return array<string, string>
     * @throws RuntimeException there is no database
     */
    public function read(): array
    {
        return array_map(static function (mixed $text): string {
            $text = is_resource($text) ? stream_get_contents($text) : $text;
            $value = unserialize((string) $text, ['allowed_classes' => false]);

            return is_string($value) ? $value : '';
        }, $this->rows());
    }

    /**
     * Replace a value, unless another process has changed it.
     *
     * @throws RuntimeException there is no database
     */
    public function replace(string $key, ?string $old, string $new): bool
    {
        $change = $old === null
            ? 'INSERT INTO sys_registry (entry_value, entry_namespace, entry_key) VALUES (?, ?, ?)'
            : 'UPDATE sys_registry SET entry_value = ? WHERE entry_namespace = ? AND entry_key = ? AND entry_value = ?';
        $values = [serialize($new), $this->namespace, $key, ...($old === null ? [] : [serialize($old)])];
        $types = [Connection::PARAM_LOB, Connection::PARAM_STR, Connection::PARAM_STR, Connection::PARAM_LOB];

        return $this->run(static function (Connection $database) use ($change, $values, $types): bool {
            try {
                return $database->executeStatement($change, $values, array_slice($types, 0, count($values))) > 0;
            } catch (UniqueConstraintViolationException) {
                return false;
            }
        }, isChange: true);
    }

    /** @throws RuntimeException there is no database */
    public function remove(string $key): void
    {
        $change = 'DELETE FROM sys_registry WHERE entry_namespace = ? AND entry_key = ?';
        $this->run(fn (Connection $database) => $database->executeStatement($change, [$this->namespace, $key]), isChange: true);
    }

    /** @return array<string, string|resource|null> the serialised values */
    protected function rows(): array
    {
        $query = 'SELECT entry_key, entry_value FROM sys_registry WHERE entry_namespace = ?';
        /** @var array<string, string|resource|null> $rows */
        $rows = $this->run(fn (Connection $database): array => $database->fetchAllKeyValue($query, [$this->namespace]));

        return $rows;
    }

    /**
     * @template T
     * @param Closure(Connection): T $statement
     * @return T
     */
    private function run(Closure $statement, bool $isChange = false): mixed
    {
        try {
            try {
                return $statement($this->connection($isChange));
            } catch (ConnectionLost) {
                unset($this->own[System::processId()]); // The server closes connections that a worker has not used for a long time.

                return $statement($this->connection($isChange));
            }
        } catch (DatabaseException $failure) {
            throw new RuntimeException($failure->getMessage(), 1766577606, $failure);
        }
    }

    private function connection(bool $isChange): Connection
    {
        $process = System::processId();
        if (isset($this->own[$process])) {
            return $this->own[$process];
        }
        $shared = GeneralUtility::makeInstance(ConnectionPool::class)->getConnectionForTable('sys_registry');
        /** @var array{driver?: 'mysqli', wrapperClass: class-string<Connection>, initCommands?: string} $parameters */
        $parameters = $shared->getParams();
        // A process of the command line may have inherited TYPO3's connection.
        $needsOwn = $isChange || PHP_SAPI === 'cli' || $shared->isTransactionActive();
        // A transaction of SQLite locks the whole file, so another connection would wait for this process.
        if (str_contains($parameters['driver'] ?? '', 'sqlite') || !$needsOwn) {
            return $shared;
        }
        $own = DriverManager::getConnection(['persistent' => false] + $parameters, $shared->getConfiguration());
        $own->prepareConnection($parameters['initCommands'] ?? '');

        return $this->own[$process] = $own;
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Site\Content;

use TYPO3\CMS\Core\Database\Connection;
use TYPO3\CMS\Core\Database\ConnectionPool;

/** Rows of the site's database. All methods that write return the number of rows. */
final class Rows
{
    /** Only count the rows, and write none. */
    public bool $isCheck = false;

    public function __construct(private readonly ConnectionPool $pool)
    {
    }

    /**
     * Insert a row, unless there is one with this uid, even a deleted one.
     *
     * @param array<string, mixed> $row
     */
    public function create(string $table, int $uid, array $row): int
    {
        if ($this->column($table, 'uid', ['uid' => $uid]) !== false) {
            return 0;
        }
        $now = time();

        return $this->insert($table, ['uid' => $uid, 'tstamp' => $now, 'crdate' => $now] + $row);
    }

    /** @param array<string, mixed> $row */
    public function insert(string $table, array $row): int
    {
        return $this->isCheck ? 1 : (int)$this->connection($table)->insert($table, $row);
    }

    /**
     * @param array<string, mixed> $row
     * @param array<string, mixed> $conditions
     */
    public function update(string $table, array $row, array $conditions): int
    {
        return $this->isCheck ? 1 : (int)$this->connection($table)->update($table, $row, $conditions);
    }

    /**
     * Return a column of the first matching row, also a hidden or deleted one; false if there is none.
     *
     * @param array<string, mixed> $conditions
     */
    public function column(string $table, string $name, array $conditions): mixed
    {
        $query = $this->connection($table)->createQueryBuilder()->select($name)->from($table);
        $query->getRestrictions()->removeAll();
        foreach ($conditions as $column => $value) {
            $query->andWhere($query->expr()->eq($column, $query->createNamedParameter($value)));
        }

        return $query->executeQuery()->fetchOne();
    }

    private function connection(string $table): Connection
    {
        return $this->pool->getConnectionForTable($table);
    }
}

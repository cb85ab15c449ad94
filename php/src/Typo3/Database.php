<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

/** A connection to the database of a TYPO3 site. A PHP with mysqli may lack pdo_mysql. */
final class Database
{
    private const DRIVERS = [
        'mysqli' => 'mysql',
        'pdo_mysql' => 'mysql',
        'pdo_pgsql' => 'pgsql',
        'pdo_sqlite' => 'sqlite',
    ];
    private const TIMEOUT_S = 2;

    private function __construct(private readonly \PDO|\mysqli $link)
    {
    }

    /**
     * @param array<string, mixed> $connection from the site's settings
     * @throws \RuntimeException the database does not answer, or PHP has no driver for it
     */
    public static function open(#[\SensitiveParameter] array $connection): self
    {
        $login = [(string)($connection['user'] ?? ''), (string)($connection['password'] ?? '')];
        if (($connection['driver'] ?? '') !== 'mysqli' || !class_exists(\mysqli::class)) {
            $options = [\PDO::ATTR_TIMEOUT => self::TIMEOUT_S, \PDO::ATTR_ERRMODE => \PDO::ERRMODE_EXCEPTION];
            return new self(new \PDO(self::dsn($connection), ...$login, options: $options));
        }
        $link = new \mysqli();
        $link->options(MYSQLI_OPT_CONNECT_TIMEOUT, self::TIMEOUT_S);
        $link->real_connect(
            (string)($connection['host'] ?? ''),
            ...$login,
            database: (string)($connection['dbname'] ?? ''),
            port: (int)($connection['port'] ?? 0) ?: null,
            socket: (string)($connection['unix_socket'] ?? '') ?: null,
        );
        return new self($link);
    }

    /**
     * @return list<array<string, mixed>>
     * @throws \RuntimeException the database refuses the query
     */
    public function rows(string $query): array
    {
        $result = $this->link->query($query);
        return $result instanceof \PDOStatement
            ? $result->fetchAll(\PDO::FETCH_ASSOC)
            : $result->fetch_all(MYSQLI_ASSOC);
    }

    /** @throws \RuntimeException the database refuses the query */
    public function count(string $table, string $condition = '1 = 1'): int
    {
        return (int)$this->rows("SELECT COUNT(*) AS number FROM $table WHERE $condition")[0]['number'];
    }

    /** @param array<string, mixed> $connection */
    private static function dsn(#[\SensitiveParameter] array $connection): string
    {
        $driver = self::DRIVERS[$connection['driver'] ?? ''] ?? 'mysql';
        if ($driver === 'sqlite') {
            return 'sqlite:' . $connection['path'];
        }
        $parts = [];
        foreach (['host', 'port', 'dbname', ...($driver === 'mysql' ? ['unix_socket'] : [])] as $key) {
            if (($connection[$key] ?? '') !== '') {
                $parts[] = "$key=$connection[$key]";
            }
        }
        return "$driver:" . implode(';', $parts);
    }
}

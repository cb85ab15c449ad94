<?php

declare(strict_types=1);

namespace RedisHa\Tests;

use RedisException;
use RedisHa\Sentinel\Settings;

/** A master with two replicas and three Sentinels. They fail over only where a test asks for it. */
final class RedisSet
{
    public const MASTER = 'main';
    /** Time limits that a busy machine does not reach. */
    public const PATIENT = ['connectTimeoutS' => 30.0, 'readTimeoutS' => 30.0];
    private const DOWN_AFTER_MS = 500;
    private const FAILOVER_TIMEOUT_MS = 1000;
    private const PATIENT_MS = 60_000;
    private const DEFAULT_PUBLISH_PERIOD_MS = 2000;

    /** Sentinels look every 10 s what became of a replica. The tests would wait for that. */
    private const PERIODS = ['info-period', '500', 'publish-period', '200', 'ask-period', '100'];

    /** @var list<Server> */
    public readonly array $servers;
    /** @var list<Server> */
    public readonly array $sentinels;
    private readonly string $folder;

    /** @param string $password without spaces and quotes: Sentinels of Redis 7.0 would not start again */
    public function __construct(public readonly string $password = 'pa$$w%rd,&+~')
    {
        $this->folder = sys_get_temp_dir() . '/redis-ha-set-' . bin2hex(random_bytes(4));
        $login = 'masterauth ' . Server::quote($password);
        $lines = [$login, 'save ""', 'appendonly no', 'repl-diskless-sync yes', 'repl-diskless-sync-delay 0'];
        $lines = [...$lines, 'min-replicas-to-write 1', 'min-replicas-max-lag 60', 'repl-ping-replica-period 1'];
        $master = new Server("{$this->folder}/redis-0", $password, $lines);
        $of = "replicaof 127.0.0.1 {$master->port}";
        $replicas = array_map(
            fn (int $number): Server => new Server("{$this->folder}/redis-{$number}", $password, [...$lines, $of]),
            [1, 2],
        );
        $this->servers = [$master, ...$replicas];
        $name = self::MASTER;
        $watch = [
            "sentinel monitor {$name} 127.0.0.1 {$master->port} 2",
            "sentinel auth-pass {$name} " . Server::quote($password),
            "sentinel down-after-milliseconds {$name} " . self::PATIENT_MS,
            "sentinel parallel-syncs {$name} 2",
        ];
        $this->sentinels = array_map(
            fn (int $number): Server => new Server("{$this->folder}/sentinel-{$number}", '', $watch, true),
            [0, 1, 2],
        );
    }

    public function start(): void
    {
        $this->settle();
    }

    /** Bring all servers back and wait until every Sentinel knows a healthy set. */
    public function settle(): void
    {
        foreach ([...$this->servers, ...$this->sentinels] as $server) {
            if ($server->isRunning()) {
                $server->signal(SIGCONT);
            } else {
                $server->start();
            }
        }
        $this->hurry();
        $this->setDownAfter(self::PATIENT_MS);
        wait_until(fn (): bool => $this->isHealthy(), 'the set is healthy', 60);
    }

    public function stop(): void
    {
        foreach ([...$this->sentinels, ...$this->servers] as $server) {
            $server->remove();
        }
        rmdir($this->folder);
    }

    /** Return the running server that a Sentinel names. Just after a failover, some still name the dead one. */
    public function master(): Server
    {
        foreach ($this->sentinels as $sentinel) {
            $address = $sentinel->run('SENTINEL', 'get-master-addr-by-name', self::MASTER);
            foreach ($this->servers as $server) {
                if ($server->port === (int) $address[1] && $server->isRunning()) {
                    return $server;
                }
            }
        }
        throw new \LogicException('no Sentinel names a running master');
    }

    /**
     * Make a replica the master, as an operator does, and wait until all Sentinels name it.
     *
     * The master is not down, so no Sentinel would repeat this failover. With the short times, a
     * stall of a second ends it: the leader gives up, or another Sentinel demotes the new master.
     */
    public function failOver(): void
    {
        $addresses = fn (): array => $this->toSentinels('get-master-addr-by-name', self::MASTER);
        [$old] = $addresses();
        $this->toSentinels('SET', self::MASTER, 'failover-timeout', self::PATIENT_MS);
        $this->toSentinels('DEBUG', 'publish-period', self::DEFAULT_PUBLISH_PERIOD_MS);
        wait_until(fn (): bool => $this->sentinels[0]->run('SENTINEL', 'failover', self::MASTER) === true, 'a failover begins');
        wait_until(static fn (): bool => !in_array($old, $addresses(), true), 'all Sentinels name another master');
        $this->hurry();
    }

    /** Let the Sentinels replace a master that does not answer, until the set has settled. */
    public function allowFailover(): void
    {
        $this->setDownAfter(self::DOWN_AFTER_MS);
    }

    public function killMaster(): void
    {
        $this->master()->kill();
        $this->allowFailover();
    }

    public function settings(mixed ...$others): Settings
    {
        $sentinels = array_map(static fn (Server $server): string => "127.0.0.1:{$server->port}", $this->sentinels);

        return new Settings(...$others + self::PATIENT + [
            'sentinels' => $sentinels,
            'master' => self::MASTER,
            'password' => $this->password,
        ]);
    }

    private function hurry(): void
    {
        $this->toSentinels('DEBUG', ...self::PERIODS);
        $this->toSentinels('SET', self::MASTER, 'failover-timeout', self::FAILOVER_TIMEOUT_MS);
    }

    private function setDownAfter(int $milliseconds): void
    {
        $this->toSentinels('SET', self::MASTER, 'down-after-milliseconds', $milliseconds);
    }

    /** @return list<mixed> the reply of each Sentinel to a subcommand of SENTINEL */
    private function toSentinels(string|int ...$words): array
    {
        return array_map(static fn (Server $sentinel): mixed => $sentinel->run('SENTINEL', ...$words), $this->sentinels);
    }

    private function isHealthy(): bool
    {
        try {
            foreach ($this->sentinels as $sentinel) {
                $reply = $sentinel->run('SENTINEL', 'master', self::MASTER);
                $fields = array_combine(...array_map(
                    static fn (int $odd): array => array_values(array_filter(
                        $reply,
                        static fn (int $key): bool => $key % 2 === $odd,
                        ARRAY_FILTER_USE_KEY,
                    )),
                    [0, 1],
                ));
                if ($fields['flags'] !== 'master' || $fields['num-slaves'] !== '2' || $fields['num-other-sentinels'] !== '2') {
                    return false;
                }
                foreach ($sentinel->run('SENTINEL', 'replicas', self::MASTER) as $replica) {
                    if (!in_array('ok', $replica, true) || !in_array('slave', $replica, true)) {
                        return false;
                    }
                }
            }
            $info = (string) $this->master()->run('INFO', 'replication');

            return str_contains($info, 'role:master') && str_contains($info, 'min_slaves_good_slaves:2');
        } catch (RedisException) {
            return false;
        }
    }
}

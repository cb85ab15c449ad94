<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Unavailable;

/** The master that the extension `redis_sentinel` uses for a part, through the site's own version of its client. */
final class ExtensionServer
{
    private const WAIT_S = 2.0;

    /** @param list<string> $write as for `Server` */
    public function __construct(
        private readonly Client $client,
        private readonly int $database,
        private readonly array $write,
    ) {
    }

    /**
     * Find the master, log in, select the database, read a key, run a script, and try to write.
     *
     * @return array{0: ?array{stage: string, why: string}, 1: ?array<string, mixed>} as `Server::test()`
     */
    public function test(): array
    {
        $steps = [
            'sentinels' => fn() => $this->client->sentinels->master(self::WAIT_S),
            'connect' => fn() => $this->client->run([], waitS: self::WAIT_S),
            'database' => fn() => $this->run(['EXISTS', $this->write[1]]),
            'rights' => fn() => $this->run(['EVAL', 'return 1', '0']),
            'write' => $this->tryWrite(...),
        ];
        try {
            foreach ($steps as $stage => $step) {
                $step();
            }
            preg_match_all('/^(\w+):(.*?)\r?$/m', (string)$this->run(['INFO']), $fields);
            return [null, Server::properties(array_combine($fields[1], $fields[2]))];
        } catch (Unavailable | CommandFailed $error) {
            $why = $error->getMessage();
            return [['stage' => $stage === 'sentinels' ? $stage : Server::stage($why, $stage), 'why' => $why], null];
        }
    }

    /** @throws Unavailable the server or the user's rights allow no write */
    private function tryWrite(): void
    {
        try {
            $this->run($this->write);
        } catch (CommandFailed) {
            // Redis has come as far as the invalid lifetime.
        }
    }

    /** @param list<string> $command */
    private function run(array $command): mixed
    {
        return $this->client->run([$command], $this->database, self::WAIT_S)[0];
    }
}

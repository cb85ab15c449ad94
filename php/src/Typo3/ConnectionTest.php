<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

use TYPO3\CMS\Core\Core\Bootstrap;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotFoundException;
use TYPO3\CMS\Core\Session\SessionManager;

/** Tests each part of a site: first its server, then the part with TYPO3's own classes. */
final class ConnectionTest
{
    private const KEY = 'redis-ha';
    private const TIMEOUT_S = 2;

    /** @var array<string, array{stage: string, why: string}> the errors of unreachable servers, by address */
    private array $unreachable = [];
    /** @var array<string, array<string, mixed>> the properties of the other servers, by address */
    private array $servers = [];

    public function __construct(private readonly Site $site)
    {
        // Otherwise TYPO3 logs each server that it cannot reach.
        $GLOBALS['TYPO3_CONF_VARS']['LOG'] = [];
        // Sessions and locks need a key, which a repository may not contain.
        $GLOBALS['TYPO3_CONF_VARS']['SYS']['encryptionKey'] = self::KEY;
        ini_set('default_socket_timeout', (string)self::TIMEOUT_S);
    }

    /** @return array<string, mixed> the properties of the servers that were reached, by address */
    public function servers(): array
    {
        return $this->servers;
    }

    /** Test the server of the Install Tool's sessions, and return its address; null if they are not in Redis. */
    public function runForInstallTool(): ?string
    {
        $server = class_exists(\Redis::class) ? $this->site->installToolServer() : null;
        if ($server !== null) {
            $this->testServer($server->address, $server);
        }
        return $server?->address;
    }

    /** @return array{server: string, failure: ?array{stage: string, why: string}, tolerant: bool} */
    public function run(string $name, Part $part): array
    {
        $server = new Server($part->serverOptions($this->site->version), $part->write(self::KEY));
        if ($part->client !== null) {
            $database = (int)($part->options['database'] ?? 0);
            $master = new ExtensionServer($part->client, $database, $part->write(self::KEY));
            $failure = $this->testServer($server->address, $master);
            $isTested = $failure === null && $this->site->isComplete();
        } else {
            $failure = $this->testWithPhpRedis($part, $server);
            $isTested = ($failure['stage'] ?? '') !== 'connect' && $this->site->isComplete();
        }
        $error = $isTested ? $this->testTypo3($name, $part, $server) : null;
        // TYPO3's classes are not asked to write. Those of core fail if they cannot.
        $isReadable = !in_array($failure['stage'] ?? '', ['rights', 'write', 'cluster'], true);
        return [
            'server' => $this->servers[$server->address]['id'] ?? '',
            'failure' => $failure ?? $error,
            'tolerant' => $isTested && $failure !== null && $error === null
                && ($isReadable || $part->origin() !== 'core'),
        ];
    }

    /** @return ?array{stage: string, why: string} */
    private function testWithPhpRedis(Part $part, Server $server): ?array
    {
        if (!$part->isDirect() && !isset($part->options['hostname'])) {
            return null;
        }
        $failure = class_exists(\Redis::class)
            ? $this->testServer($server->address, $server)
            : ['stage' => 'extension', 'why' => 'this PHP has no extension `redis`'];
        return $part->isDirect() ? $failure : null; // otherwise it uses Sentinel, which names another server
    }

    /** @return ?array{stage: string, why: string} */
    private function testServer(string $address, Server|ExtensionServer $server): ?array
    {
        if (isset($this->unreachable[$address])) {
            return $this->unreachable[$address];
        }
        [$failure, $properties] = $server->test();
        if (in_array($failure['stage'] ?? '', ['connect', 'sentinels'], true)) {
            $this->unreachable[$address] = $failure;
        }
        if ($properties !== null) {
            $this->servers[$address] ??= $properties;
        }
        return $failure;
    }

    /** @return ?array{stage: string, why: string} the error of TYPO3's own class */
    private function testTypo3(string $name, Part $part, Server $server): ?array
    {
        try {
            match ($part->kind) {
                'cache' => Bootstrap::createCache($name),
                'session' => (new SessionManager())->getSessionBackend($name)->get(self::KEY),
                'lock' => new ($part->backend)(self::KEY),
            };
        } catch (SessionNotFoundException) {
            return null;
        } catch (\Throwable $error) {
            $message = explode(', called in ', $error->getMessage())[0];
            return ['stage' => 'typo3', 'why' => $server->mask($message)];
        }
        return null;
    }
}

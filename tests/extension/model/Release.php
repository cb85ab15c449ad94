<?php

declare(strict_types=1);

namespace RedisHa\Tests\model;

use RedisHa\Typo3Sentinel\Generations;

/** The cache classes of a release, in a namespace of their own, with a `SteppingClient` and tiny limits. */
enum Release: string
{
    case Present = '';
    case V0_9_0 = 'cbc22b4a';

    /** Return the `Entries` of a web request that begins now. */
    public function request(SteppingClient $client, Generations $generations): object
    {
        $namespace = __NAMESPACE__ . "\\{$this->name}";
        if (!class_exists("{$namespace}\\Entries")) {
            $this->load($namespace);
        }
        $request = new ("{$namespace}\\Request")(SteppingClient::now(), isWeb: true);
        SteppingClient::$clockMs++;
        $log = static fn (string $error) => throw new \LogicException($error);

        return new ("{$namespace}\\Entries")('pages', $client, 0, 'site_', $generations, $request, $log);
    }

    private function load(string $namespace): void
    {
        foreach (['Entries', 'Request', 'Scripts', ...($this === self::Present ? ['Marks'] : [])] as $class) {
            eval(strtr($this->source("php/typo3/Classes/Cache/{$class}.php"), [
                '<?php' => '',
                'RedisHa\Typo3Sentinel\Cache' => $namespace,
                'RedisHa\Sentinel\Client' => SteppingClient::class . ' as Client',
                "redis.call('TIME')" => '(' . SteppingClient::TIME . ')',
                'microtime(true)' => '\\' . SteppingClient::class . '::now()',
                'CHUNK = 500' => 'CHUNK = 2',
                'mostMarks = 1000' => 'mostMarks = 2',
            ]));
        }
    }

    private function source(string $path): string
    {
        $project = dirname(__DIR__, 3);

        return $this === self::Present
            ? file_get_contents("{$project}/{$path}")
            : shell_exec('git -C ' . escapeshellarg($project) . " show {$this->value}:{$path}");
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use SensitiveParameter;
use WeakMap;

/** The name under which PHP keeps a persistent connection between requests. No two living slots have the same. */
final class Slot
{
    private const TLS_FILES = ['cafile' => true, 'local_cert' => true];

    /** @var WeakMap<self, string>|null */
    private static ?WeakMap $names = null;

    private function __construct(public readonly string $name)
    {
    }

    /**
     * Return a free slot for this process, server, login and TLS options; null if the connection must not persist.
     *
     * @param array<string, mixed>|null $tls
     */
    public static function take(Address $address, Login $login, #[SensitiveParameter] ?array $tls): ?self
    {
        $process = System::processId();
        $mayForkUnnoticed = $process === 0 && function_exists('pcntl_fork');
        // The path of a Unix socket cannot carry a name.
        if ($mayForkUnnoticed || $address->port === 0 || !empty($tls['optional'])) {
            return null;
        }
        $fileTimes = array_map(
            static fn (mixed $path): int|false => is_string($path) ? @filemtime($path) : false,
            array_intersect_key($tls ?? [], self::TLS_FILES),
        );
        $identity = hash('sha256', serialize([$process, "{$address}", $login->command(), $tls, $fileTimes]));
        self::$names ??= new WeakMap();
        $taken = iterator_to_array(self::$names, preserve_keys: false);
        $number = 1;
        while (in_array("{$identity}-{$number}", $taken, true)) {
            $number++;
        }
        $slot = new self("{$identity}-{$number}");
        self::$names[$slot] = $slot->name;

        return $slot;
    }
}

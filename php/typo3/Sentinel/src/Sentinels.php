<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/** Finds the address of the master. */
final class Sentinels
{
    private const MEMORY_S = 3600;
    private const ASKING_S = 2;

    public function __construct(
        private readonly Settings $settings,
        private readonly Memory $memory,
        private readonly Breaker $breaker,
    ) {
    }

    /**
     * Return the master's address.
     *
     * The Sentinels are asked one after the other, beginning with the one that answered last. While one
     * process asks, the others use the last address. So do all if no Sentinel answers: who connects
     * to that address learns whether it is still the master.
     *
     * @param float $maxAgeS how old a known address may be
     * @throws Unavailable no Sentinel names a master, and none is known
     */
    public function master(float $maxAgeS): Address
    {
        if ($this->settings->server !== null) {
            return $this->settings->server;
        }
        $known = $this->known();
        if ($known !== null && microtime(true) - $known['time'] < $maxAgeS) {
            return new Address($known['host'], $known['port']);
        }
        $isFirst = $this->memory->add('asking', true, self::ASKING_S);
        if (!$isFirst && $known !== null) {
            return new Address($known['host'], $known['port']);
        }
        try {
            return $this->ask($known);
        } finally {
            $this->memory->delete('asking');
        }
    }

    /**
     * Ask one Sentinel.
     *
     * @throws Unavailable it does not answer, or knows no such master
     * @throws CommandFailed it refuses the command
     */
    public function askOne(Address $sentinel): Address
    {
        $settings = $this->settings;
        $timeoutS = $settings->connectTimeoutS;
        $tls = $settings->tlsOptions();
        $connection = new Connection($sentinel, $settings->sentinelLogin, $tls, $timeoutS, $timeoutS);
        try {
            [$reply] = $connection->run([['SENTINEL', 'get-master-addr-by-name', $settings->master]]);
        } finally {
            $connection->close();
        }
        [$host, $port] = is_array($reply) ? $reply + [null, null] : [null, null];
        if (!is_string($host) || !is_numeric($port)) {
            throw new Unavailable("{$sentinel} knows no master `{$settings->master}`");
        }

        return new Address($host, (int) $port);
    }

    /** @param array{host: string, port: int, time: float, sentinel: int}|null $known */
    private function ask(?array $known): Address
    {
        $count = count($this->settings->sentinels);
        $bookmark = new Bookmark($this->settings);
        $first = $known['sentinel'] ?? $bookmark->read() % $count;
        $causes = [];
        for ($number = $first; $number < $first + $count; $number++) {
            $sentinel = $this->settings->sentinels[$number % $count];
            if (!$this->breaker->allows($sentinel)) {
                $causes[] = "{$sentinel} did not answer a moment ago";
                continue;
            }
            try {
                $address = $this->askOne($sentinel);
                $this->breaker->answered($sentinel);
                $this->keep($address, $number % $count);
                if ($number !== $first) {
                    $bookmark->write($number % $count);
                }

                return $address;
            } catch (Unavailable | CommandFailed $failure) {
                $causes[] = $failure->getMessage();
                if ($failure instanceof Unavailable && $failure->isSilent) {
                    $this->breaker->failed($sentinel);
                }
            }
        }
        if ($known === null) {
            throw new Unavailable('no Sentinel names the master: ' . implode('; ', $causes));
        }
        $address = new Address($known['host'], $known['port']);
        $this->keep($address, $first);

        return $address;
    }

    private function keep(Address $address, int $sentinel): void
    {
        $known = ['host' => $address->host, 'port' => $address->port, 'time' => microtime(true), 'sentinel' => $sentinel];
        $this->memory->set('master', $known, self::MEMORY_S);
    }

    /** @return array{host: string, port: int, time: float, sentinel: int}|null */
    private function known(): ?array
    {
        /** @var array{host: string, port: int, time: float, sentinel: int}|null $known */
        $known = $this->memory->get('master');

        return $known !== null && $known['sentinel'] < count($this->settings->sentinels) ? $known : null;
    }
}

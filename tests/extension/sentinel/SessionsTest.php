<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use PHPUnit\Framework\TestCase;
use RedisHa\Connection;
use RedisHa\Session\Settings;
use RedisHa\Session\Store;
use RedisHa\Tests\RedisSet;

/** PHP sessions without the proxy: the session handler asks the Sentinels. */
final class SessionsTest extends TestCase
{
    public function testASessionIsKeptWhenTheMasterFails(): void
    {
        apcu_clear_cache();
        $set = new RedisSet();
        $file = (string) tempnam(sys_get_temp_dir(), 'redis-ha-sessions-');
        try {
            $set->start();
            $sentinels = array_map(static fn ($server): string => "127.0.0.1:{$server->port}", $set->sentinels);
            $settings = ['sentinels' => $sentinels, 'master' => RedisSet::MASTER, 'read_timeout_s' => 60.0];
            $settings += ['connect_timeout_s' => 30.0, 'confirm_timeout_ms' => 30_000];
            foreach ([...$set->servers, ...$set->sentinels] as $server) {
                $server->run('ACL', 'SETUSER', 'app', 'on', '>secret', '~*', '+@all');
            }
            $logins = ['user' => 'app', 'password' => 'secret', 'sentinel_user' => 'app', 'sentinel_password' => 'secret'];
            file_put_contents($file, json_encode($settings + $logins + ['database' => 1]));
            putenv("REDIS_HA_SESSIONS={$file}");
            $read = Settings::read();
            $store = new Store($read, new Connection($read));
            $store->write($store->lock('id', 'first request'), 'data', 60_000);

            $set->killMaster();

            $session = $store->lock('id', 'second request');
            self::assertSame('data', $session->data);
            $store->write($session, 'new data', 60_000);
            self::assertSame('new data', $set->master()->run('EVAL', "redis.call('SELECT', 1) return redis.call('GET', 'session:id')", 0));
        } finally {
            putenv('REDIS_HA_SESSIONS');
            $set->stop();
            unlink($file);
        }
    }
}

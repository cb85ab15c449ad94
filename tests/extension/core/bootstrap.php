<?php

declare(strict_types=1);

// What TYPO3's testing framework does for these tests, with the extension's classes in place of TYPO3's own.

namespace TYPO3\TestingFramework\Core\Functional {

    use PHPUnit\Framework\TestCase;

    abstract class FunctionalTestCase extends TestCase
    {
        protected bool $initializeDatabase = true;

        protected function setUp(): void
        {
            $GLOBALS['EXEC_TIME'] = time();
            parent::setUp();
        }
    }
}

namespace TYPO3\TestingFramework\Core\Unit {

    use PHPUnit\Framework\TestCase;

    abstract class UnitTestCase extends TestCase
    {
    }
}

namespace TYPO3\ClassAliasLoader {

    /** Old names of classes, which these tests do not use. */
    final class ClassAliasMap
    {
        public static function getClassNameForAlias(string $name): string
        {
            return $name;
        }
    }
}

namespace {

    use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
    use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
    use TYPO3\CMS\Core\Cache\Backend\RedisBackend;
    use TYPO3\CMS\Core\Core\ApplicationContext;
    use TYPO3\CMS\Core\Core\Environment;
    use TYPO3\CMS\Core\Session\Backend\RedisSessionBackend;

    require getenv('CORE_VENDOR') . '/autoload.php';
    require dirname(__DIR__) . '/bootstrap.php';

    $folder = sys_get_temp_dir();
    Environment::initialize(new ApplicationContext('Testing'), true, true, $folder, $folder, $folder, $folder, __FILE__, 'UNIX');

    /** Takes the way through Sentinels where the tests name a server. */
    final class ThroughSentinels extends RedisSentinelBackend
    {
        protected function setHostname($hostname): void
        {
            $this->setSentinels(getenv('CORE_SENTINELS'));
            $this->setMaster('main');
        }
    }

    final class SessionsThroughSentinels extends RedisSentinelSessions
    {
        public function initialize(string $identifier, array $configuration): void
        {
            unset($configuration['hostname']);
            parent::initialize($identifier, $configuration + ['sentinels' => getenv('CORE_SENTINELS'), 'master' => 'main']);
        }
    }

    if (getenv('CORE_MODE') !== 'own') {
        $isDirect = getenv('CORE_MODE') === 'direct';
        class_alias($isDirect ? RedisSentinelBackend::class : ThroughSentinels::class, RedisBackend::class);
        class_alias($isDirect ? RedisSentinelSessions::class : SessionsThroughSentinels::class, RedisSessionBackend::class);
    }
}

<?php

declare(strict_types=1);

use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Attribute\AsAllowedCallable;
use TYPO3\CMS\Core\Locking\FileLockStrategy;

if (!class_exists(Greedy::class)) {
    /** The content of a page that exhausts `memory_limit`. */
    final class Greedy
    {
        #[AsAllowedCallable]
        public function show(): string
        {
            while (true) {
                $texts[] = random_bytes(3000);
            }
        }
    }
}

// Each pool has a folder with its settings and its lock files, as if it were another machine.
(static function (string $pool): void {
    $variables = &$GLOBALS['TYPO3_CONF_VARS'];
    $variables['SYS']['trustedHostsPattern'] = '.*';
    $variables['SYS']['locking']['strategies'][FileLockStrategy::class]['lockFileDir'] = "{$pool}/locks";
    $settings = json_decode((string) file_get_contents(dirname(__DIR__, 2) . "/{$pool}/settings.json"), true);
    foreach ($settings['calls'] as $arguments) {
        Setup::apply(...$arguments);
    }
    require dirname(__DIR__, 2) . "/{$pool}/redis.php";
    $variables = array_replace_recursive($variables, $settings['variables']);
})((string) getenv('POOL'));

<?php

declare(strict_types=1);

use RedisHa\Typo3Sentinel\Locking\RedisSentinelLock;
use RedisHa\Typo3Sentinel\Setup;
use RedisHa\Typo3Sentinel\Status\WebServers;
use TYPO3\CMS\Core\Locking\LockFactory;
use TYPO3\CMS\Core\Utility\GeneralUtility;

defined('TYPO3') or die();

if (Setup::lockDatabase() !== null) {
    GeneralUtility::makeInstance(LockFactory::class)->addLockingStrategy(RedisSentinelLock::class);
}
WebServers::announce();

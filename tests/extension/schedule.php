<?php

declare(strict_types=1);

use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use TYPO3\CMS\Core\Core\Bootstrap;
use TYPO3\CMS\Core\Core\SystemEnvironmentBuilder;
use TYPO3\CMS\Core\Database\ConnectionPool;
use TYPO3\CMS\Core\Utility\GeneralUtility;
use TYPO3\CMS\Scheduler\Domain\Repository\SchedulerTaskRepository;
use TYPO3\CMS\Scheduler\Task\CachingFrameworkGarbageCollectionTask;
use TYPO3\CMS\Scheduler\Task\ExecuteSchedulableCommandTask;

// Creates the two nightly tasks as the backend module of TYPO3 13 does, and makes them due. It lies in the folder of the site.
$loader = require __DIR__ . '/vendor/autoload.php';
SystemEnvironmentBuilder::run(0, SystemEnvironmentBuilder::REQUESTTYPE_CLI);
Bootstrap::init($loader);
$caches = GeneralUtility::makeInstance(CachingFrameworkGarbageCollectionTask::class);
$caches->selectedBackends = [RedisSentinelBackend::class];
$sessions = GeneralUtility::makeInstance(ExecuteSchedulableCommandTask::class);
$sessions->setCommandIdentifier('redis:sessions');
foreach ([$caches, $sessions] as $task) {
    $task->registerRecurringExecution(time(), 0, 0, false, '0 3 * * *');
    GeneralUtility::makeInstance(SchedulerTaskRepository::class)->add($task);
}
GeneralUtility::makeInstance(ConnectionPool::class)->getConnectionForTable('tx_scheduler_task')
    ->update('tx_scheduler_task', ['nextexecution' => time() - 1], ['deleted' => 0]);

<?php

declare(strict_types=1);

use RedisHa\Typo3Sentinel\Command\SessionsCommand;
use RedisHa\Typo3Sentinel\Command\StatusCommand;
use RedisHa\Typo3Sentinel\Status\HiddenPasswords;
use RedisHa\Typo3Sentinel\Status\Report;
use Symfony\Component\DependencyInjection\Loader\Configurator\ContainerConfigurator;
use TYPO3\CMS\Lowlevel\Event\ModifyBlindedConfigurationOptionsEvent;
use TYPO3\CMS\Reports\StatusProviderInterface;

return static function (ContainerConfigurator $container): void {
    $services = $container->services();
    $services->set(StatusCommand::class)->tag('console.command', [
        'command' => 'redis:status',
        'description' => 'Print the state of Redis: master, memory, databases, Sentinels',
        'schedulable' => false,
    ]);
    $services->set(SessionsCommand::class)->tag('console.command', [
        'command' => 'redis:sessions',
        'description' => 'Remove the sessions that have ended from Redis',
    ]);
    // These system extensions may be missing.
    if (interface_exists(StatusProviderInterface::class)) {
        $services->set(Report::class)->tag('reports.status');
    }
    if (class_exists(ModifyBlindedConfigurationOptionsEvent::class)) {
        $services->set(HiddenPasswords::class)->tag('event.listener', [
            'identifier' => 'redis-sentinel/passwords',
            'event' => ModifyBlindedConfigurationOptionsEvent::class,
        ]);
    }
};

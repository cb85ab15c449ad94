<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Command;

use RedisHa\Typo3Sentinel\Session\NotAvailable;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use Symfony\Component\Console\Command\Command;
use Symfony\Component\Console\Input\InputInterface;
use Symfony\Component\Console\Input\InputOption;
use Symfony\Component\Console\Output\OutputInterface;
use Symfony\Component\Console\Style\SymfonyStyle;
use TYPO3\CMS\Core\Session\SessionManager;
use TYPO3\CMS\Core\Utility\GeneralUtility;

/** Removes the sessions that have ended, or all. The exit status is 1 if that did not happen. */
final class SessionsCommand extends Command
{
    private const KINDS = ['BE' => 'backend', 'FE' => 'frontend'];
    /** What TYPO3's own garbage collection takes in place of a lifetime of 0. */
    private const DEFAULT_LIFETIME_S = 86_400;

    protected function configure(): void
    {
        $this->addOption('all', null, InputOption::VALUE_NONE, 'Remove live sessions too, which logs out all users');
    }

    protected function execute(InputInterface $input, OutputInterface $output): int
    {
        $style = new SymfonyStyle($input, $output);
        $backends = $this->backends();
        if ($backends === []) {
            $style->error('No sessions are in Redis: check the call of Setup::apply() in config/system/additional.php.');

            return self::FAILURE;
        }
        try {
            foreach ($backends as $kind => $backend) {
                $count = $input->getOption('all') ? $backend->removeAll() : $backend->removeEnded(...$this->lifetimesS($kind));
                $style->writeln('Removed sessions of the ' . self::KINDS[$kind] . ": {$count}");
            }
        } catch (NotAvailable $failure) {
            $style->error("{$failure->getMessage()}. Repeat the command when `redis:status` finds a master.");

            return self::FAILURE;
        }

        return self::SUCCESS;
    }

    /** @return array<'BE'|'FE', RedisSentinelSessions> */
    private function backends(): array
    {
        $manager = GeneralUtility::makeInstance(SessionManager::class);
        $backends = ['BE' => $manager->getSessionBackend('BE'), 'FE' => $manager->getSessionBackend('FE')];

        return array_filter($backends, static fn (object $backend): bool => $backend instanceof RedisSentinelSessions);
    }

    /** @return array{int, int} how long sessions of users and of visitors last, as in TYPO3's UserSessionManager */
    private function lifetimesS(string $kind): array
    {
        /** @var array<string, array<string, int|string>> $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'];
        $timeoutS = (int) ($variables[$kind]['sessionTimeout'] ?? 0);
        $visitorsS = (int) ($variables[$kind]['sessionDataLifetime'] ?? 0);

        return [
            $timeoutS > 0 ? max($timeoutS, (int) ($variables[$kind]['lifetime'] ?? 0)) : self::DEFAULT_LIFETIME_S,
            $visitorsS > 0 ? $visitorsS : self::DEFAULT_LIFETIME_S,
        ];
    }
}

<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Command;

use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Status\Fallbacks;
use RedisHa\Typo3Sentinel\Status\Line;
use RedisHa\Typo3Sentinel\Status\Preview;
use RedisHa\Typo3Sentinel\Status\Site;
use Symfony\Component\Console\Command\Command;
use Symfony\Component\Console\Input\InputInterface;
use Symfony\Component\Console\Input\InputOption;
use Symfony\Component\Console\Output\OutputInterface;
use Symfony\Component\Console\Style\SymfonyStyle;
use TYPO3\CMS\Core\Core\Environment;

/** Prints the state of Redis. The exit status is 1 if something is wrong. */
final class StatusCommand extends Command
{
    protected function configure(): void
    {
        $this->addOption('preview', null, InputOption::VALUE_NONE, 'Check a redis.php that the site does not include yet');
    }

    protected function execute(InputInterface $input, OutputInterface $output): int
    {
        $style = new SymfonyStyle($input, $output);
        $lines = match (true) {
            (bool) $input->getOption('preview') => Preview::lines(Environment::getConfigPath() . '/system/redis.php'),
            Clients::hasSite() => Site::present()->lines(),
            default => Fallbacks::lines(Environment::getVarPath()),
        };
        if ($lines === []) {
            $style->error('No Redis is set: call RedisHa\Typo3Sentinel\Setup::apply() in config/system/additional.php.');

            return self::FAILURE;
        }
        $style->table([], array_map(static fn (Line $line): array => [
            $line->title,
            $line->isGood ? $line->value : "<error>{$line->value}</error>",
            $line->remark,
        ], $lines));
        $bad = array_filter($lines, static fn (Line $line): bool => !$line->isGood);

        return $bad === [] ? self::SUCCESS : self::FAILURE;
    }
}

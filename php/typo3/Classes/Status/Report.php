<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Typo3Sentinel\Clients;
use TYPO3\CMS\Core\Core\Environment;
use TYPO3\CMS\Core\Type\ContextualFeedbackSeverity;
use TYPO3\CMS\Reports\Status;
use TYPO3\CMS\Reports\StatusProviderInterface;

/** Shows the state of Redis in the reports module. */
final class Report implements StatusProviderInterface
{
    public function getLabel(): string
    {
        return 'Redis';
    }

    /** @return list<Status> */
    public function getStatus(): array
    {
        $lines = Clients::hasSite() ? Site::present()->lines() : Fallbacks::lines(Environment::getVarPath());
        if ($lines === []) {
            $remark = 'Call RedisHa\Typo3Sentinel\Setup::apply() in config/system/additional.php.';

            return [new Status('Redis', 'not set', $remark, ContextualFeedbackSeverity::WARNING)];
        }

        return array_map(static fn (Line $line): Status => new Status(
            $line->title,
            htmlspecialchars($line->value),
            htmlspecialchars($line->remark),
            $line->isGood ? ContextualFeedbackSeverity::OK : ContextualFeedbackSeverity::ERROR,
        ), $lines);
    }
}

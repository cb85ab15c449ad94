<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Typo3Sentinel\Clients;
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
        if (!Clients::hasSite()) {
            $remark = 'Call RedisHa\Typo3Sentinel\Setup::apply() in config/system/additional.php.';

            return [new Status('Redis', 'not set', $remark, ContextualFeedbackSeverity::WARNING)];
        }

        return array_map(static fn (Line $line): Status => new Status(
            $line->title,
            htmlspecialchars($line->value),
            htmlspecialchars($line->remark),
            $line->isGood ? ContextualFeedbackSeverity::OK : ContextualFeedbackSeverity::ERROR,
        ), Site::present()->lines());
    }
}

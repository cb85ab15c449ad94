<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Locking;

use RedisHa\Sentinel\Descriptor;
use RedisHa\Sentinel\System;
use TYPO3\CMS\Core\Locking\FileLockStrategy;

/** TYPO3's lock in a file, but only the process that took it can release it. */
final class LockFile extends FileLockStrategy
{
    private int|false $process = false;

    public function acquire($mode = self::LOCK_CAPABILITY_EXCLUSIVE): bool
    {
        $this->process = System::processId();
        $isTaken = parent::acquire($mode);
        if ($isTaken && is_resource($this->filePointer)) {
            Descriptor::closeOnExec($this->filePointer);
        }

        return $isTaken;
    }

    public function release(): bool
    {
        if ($this->process !== System::processId() && is_resource($this->filePointer)) {
            fclose($this->filePointer); // The lock stays until the parent closes its own copy.
        }

        return parent::release();
    }
}

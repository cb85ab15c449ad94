<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use PHPUnit\Framework\TestCase;
use RedisHa\Typo3Sentinel\Session\Record;

final class RecordTest extends TestCase
{
    public function testAnyBytesComeBack(): void
    {
        foreach (["\xFF", "caf\xE9", "\xC3", "\xED\xA0\x80", "\0", '', random_bytes(100_000)] as $bytes) {
            $session = ['ses_userid' => 1, 'ses_data' => $bytes];

            self::assertSame($session, Record::decode(Record::encode($session)));
        }
    }

    public function testTextHasTheFormatOfTypo3(): void
    {
        $session = ['ses_userid' => 1, 'ses_data' => serialize(['name' => 'Zoë'])];

        self::assertSame(json_encode($session), Record::encode($session));
    }

    public function testAnEarlierReleaseReadsTheOtherValuesAndItsChangesCount(): void
    {
        $stored = json_decode(Record::encode(['ses_data' => serialize(['name' => 'Zoë', 'token' => "\xFF\xFE"])]), true);
        self::assertSame(['name' => 'Zoë', 'token' => '??'], unserialize($stored['ses_data']));

        $changed = json_encode(['ses_data' => 'new'] + $stored);

        self::assertSame(['ses_data' => 'new'], Record::decode($changed));
    }
}

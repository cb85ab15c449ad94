<?xml version="1.0"?>
<phpunit bootstrap="bootstrap.php" cacheResult="false" failOnWarning="true" failOnRisky="true" executionOrder="default">
    <testsuites>
        <testsuite name="sentinel">
            <directory>sentinel</directory>
        </testsuite>
        <testsuite name="typo3">
            <directory>typo3</directory>
        </testsuite>
    </testsuites>
</phpunit>

<?php

declare(strict_types=1);

/*
 * Runs a method of Actions in a TYPO3 site, and prints its result as JSON.
 *
 *     GET /action.php?name=NAME&arguments=JSON
 *     php public/action.php NAME
 */

use RedisHa\Tests\web\Actions;
use TYPO3\CMS\Core\Core\Bootstrap;
use TYPO3\CMS\Core\Core\SystemEnvironmentBuilder;

$loader = require dirname(__DIR__) . '/vendor/autoload.php';
$loader->addPsr4('RedisHa\\Tests\\web\\', __DIR__);
SystemEnvironmentBuilder::run(0, PHP_SAPI === 'cli' ? SystemEnvironmentBuilder::REQUESTTYPE_CLI : SystemEnvironmentBuilder::REQUESTTYPE_FE);
Bootstrap::init($loader);
restore_exception_handler();
echo json_encode(Actions::{$_GET['name'] ?? $argv[1]}(...json_decode($_GET['arguments'] ?? '[]', true)));

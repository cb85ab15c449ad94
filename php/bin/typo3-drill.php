<?php

/*
 * Adds what a drill needs to the copy of a TYPO3 project, or removes it: an editor with pages of its own, and a
 * visitor with sessions.
 *
 * usage: php typo3-drill.php FOLDER add|remove
 *
 * `add` reads the editor's password from standard input, and prints the sessions' cookies and the uid of the first text as JSON.
 */

declare(strict_types=1);

use RedisHa\Load\Typo3\Stories;
use TYPO3\CMS\Core\Core\BootService;
use TYPO3\CMS\Core\Core\Bootstrap;
use TYPO3\CMS\Core\Core\SystemEnvironmentBuilder;
use TYPO3\CMS\Core\Crypto\PasswordHashing\PasswordHashFactory;
use TYPO3\CMS\Core\Database\ConnectionPool;
use TYPO3\CMS\Core\Session\SessionManager;
use TYPO3\CMS\Core\Session\UserSessionManager;
use TYPO3\CMS\Core\Site\SiteFinder;
use TYPO3\CMS\Core\Utility\GeneralUtility;

require __DIR__ . '/../autoload.php';
const EDITOR = 'redis-ha-editor';
const VISITOR = 'redis-ha-visitor';
const PATH = '/redis-ha-drill';
const SESSIONS = 10;
const PAGE = 1;

[, $folder, $action] = $argv;
$loader = require "$folder/vendor/autoload.php";
SystemEnvironmentBuilder::run(0, SystemEnvironmentBuilder::REQUESTTYPE_CLI);
$container = Bootstrap::init($loader);
// The drill reports the last line, where TYPO3's own handler has only a line number.
set_exception_handler(static function (Throwable $error): never {
    fwrite(STDERR, strtr($error->getMessage(), "\n", ' ') . "\n");
    exit(1);
});
$container->get(BootService::class)->loadExtLocalconfDatabaseAndExtTables();
$database = $container->get(ConnectionPool::class)->getConnectionByName('Default');

$users = ['be_users' => EDITOR, 'fe_users' => VISITOR];
foreach ($users as $table => $name) {
    $type = $table === 'be_users' ? 'BE' : 'FE';
    $sessions = $container->get(SessionManager::class);
    foreach ($database->select(['uid'], $table, ['username' => $name])->fetchFirstColumn() as $uid) {
        $sessions->invalidateAllSessionsByUserId($sessions->getSessionBackend($type), (int)$uid);
    }
    $database->delete($table, ['username' => $name]);
}
$database->delete('be_groups', ['title' => EDITOR]);
$slugs = $database->quote(PATH . '%');
$pages = $database->executeQuery("SELECT uid FROM pages WHERE slug LIKE $slugs")->fetchFirstColumn();
foreach ($pages as $uid) {
    $database->delete('tt_content', ['pid' => $uid]);
    $database->delete('pages', ['uid' => $uid]);
}
if ($action === 'remove') {
    exit;
}

$now = time();
$common = ['tstamp' => $now, 'crdate' => $now];
$highest = static fn(string $table): int => (int)$database->executeQuery("SELECT MAX(uid) FROM $table")->fetchOne();
$first = 1 + max($highest('pages'), $highest('tt_content'));
$root = null;
foreach (GeneralUtility::makeInstance(SiteFinder::class)->getAllSites() as $site) {
    $root = $site->getBase()->getPath() === '/' || $root === null ? $site->getRootPageId() : $root;
}
for ($number = 0; $number <= Stories::COUNT; $number++) {
    $uid = $first + $number;
    $database->insert('pages', $common + [
        'uid' => $uid,
        'pid' => $number === 0 ? $root : $first,
        'title' => "Drill $number",
        'slug' => PATH . ($number === 0 ? '' : "/story-$number"),
        'doktype' => PAGE,
        'nav_hide' => 1,
        'sorting' => 1_000_000 + $number,
        'perms_everybody' => 31,
    ]);
    $text = ['uid' => $uid, 'pid' => $uid, 'CType' => 'text', 'colPos' => 0, 'bodytext' => '<p>Version 0</p>'];
    $database->insert('tt_content', $common + $text);
}
$database->insert('be_groups', ['tstamp' => $now, 'title' => EDITOR, 'db_mountpoints' => (string)$first] + [
    'groupMods' => 'web_layout,web_list,records,content',
    'tables_select' => 'pages,tt_content',
    'tables_modify' => 'pages,tt_content',
    'pagetypes_select' => '1',
    'explicit_allowdeny' => 'tt_content:CType:text',
]);
$group = (string)$database->select(['uid'], 'be_groups', ['title' => EDITOR])->fetchOne();
$hashes = $container->get(PasswordHashFactory::class);
$password = trim((string)stream_get_contents(STDIN));
$database->insert('be_users', $common + [
    'username' => EDITOR,
    'password' => $hashes->getDefaultHashInstance('BE')->getHashedPassword($password),
    'usergroup' => $group,
    'options' => 3,
]);
$database->insert('fe_users', $common + ['username' => VISITOR, 'pid' => $first, 'usergroup' => '']);
$visitor = (int)$database->select(['uid'], 'fe_users', ['username' => VISITOR])->fetchOne();
$manager = UserSessionManager::create('FE');
$cookies = [];
for ($number = 1; $number <= SESSIONS; $number++) {
    $session = $manager->elevateToFixatedUserSession($manager->createAnonymousSession(), $visitor);
    $cookies[] = ($GLOBALS['TYPO3_CONF_VARS']['FE']['cookieName'] ?: 'fe_typo_user') . "={$session->getJwt()}";
}
echo json_encode(['first' => $first + 1, 'cookies' => $cookies], JSON_THROW_ON_ERROR), "\n";

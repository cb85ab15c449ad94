<?php

// Prints the settings as TYPO3 would read them, the first page of the database, and whether a port can be reached.

declare(strict_types=1);

$settings = &$GLOBALS['TYPO3_CONF_VARS'];
$settings = require dirname(__DIR__) . '/config/system/settings.php';
require dirname(__DIR__) . '/config/system/additional.php';
$database = $settings['DB']['Connections']['Default'];
$link = new mysqli(null, $database['user'], $database['password'], $database['dbname'], null, $database['unix_socket']);
echo json_encode([
    'host' => $database['host'] ?? null,
    'mail' => $settings['MAIL']['transport'],
    'session' => $settings['SYS']['session']['FE']['backend'],
    'titles' => array_column($link->query('SELECT title FROM pages ORDER BY title')->fetch_all(), 0),
    'reaches' => (bool)@fsockopen((string)($_GET['host'] ?? ''), 6379, timeout: 2),
]);

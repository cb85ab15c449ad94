<?php

/*
 * Creates pages in a new TYPO3 site on SQLite, and prints its database as a dump of MySQL 8.
 *
 * usage: php fill.php FOLDER
 */

declare(strict_types=1);

use Doctrine\DBAL\Platforms\MySQL80Platform;
use Doctrine\DBAL\Schema\Table;
use Doctrine\DBAL\Types\StringType;
use TYPO3\CMS\Core\Core\BootService;
use TYPO3\CMS\Core\Core\Bootstrap;
use TYPO3\CMS\Core\Core\SystemEnvironmentBuilder;
use TYPO3\CMS\Core\Database\ConnectionPool;
use TYPO3\CMS\Core\Database\Schema\SchemaMigrator;
use TYPO3\CMS\Core\Database\Schema\SqlReader;

$loader = require "$argv[1]/vendor/autoload.php";
SystemEnvironmentBuilder::run(0, SystemEnvironmentBuilder::REQUESTTYPE_CLI);
$container = Bootstrap::init($loader);
$container->get(BootService::class)->loadExtLocalconfDatabaseAndExtTables(false);
$connection = $container->get(ConnectionPool::class)->getConnectionByName('Default');

$pages = ['Home' => '/', 'Products' => '/products', 'Bicycles' => '/products/bicycles', 'Lamps' => '/products/lamps',
    'About us' => '/about-us', 'Contact' => '/contact'];
$uid = 0;
foreach ($pages as $title => $slug) {
    $uid++;
    $connection->insert('pages', ['uid' => $uid, 'pid' => $uid === 1 ? 0 : ($slug[1] === 'p' && $uid > 2 ? 2 : 1), 'title' => $title,
        'slug' => $slug, 'doktype' => 1, 'is_siteroot' => (int)($uid === 1), 'sorting' => $uid * 16, 'perms_everybody' => 31]);
    $connection->insert('tt_content', ['uid' => $uid, 'pid' => $uid, 'CType' => 'text', 'colPos' => 0, 'header' => $title,
        'bodytext' => "<p>It's all about $title – 100 % “hand-made”; USE it.</p>"]);
}
$connection->insert('sys_template', ['uid' => 1, 'pid' => 1, 'title' => 'Main', 'root' => 1, 'clear' => 3,
    'constants' => "@import 'EXT:fluid_styled_content/Configuration/TypoScript/constants.typoscript'",
    'config' => (string)file_get_contents(__DIR__ . '/setup.typoscript')]);

$statements = $container->get(SqlReader::class)->getCreateTableStatementArray(
    $container->get(SqlReader::class)->getTablesDefinitionString()
);
$parts = (fn(): array => $this->parseCreateTableStatements($statements))->call($container->get(SchemaMigrator::class));
$tables = [];
foreach ($parts as $part) { // in TYPO3 12 each extension has its own part of a table
    $first = $tables[$part->getName()] ?? $part;
    $tables[$part->getName()] = $first === $part ? $part : new Table(
        $part->getName(),
        $part->getColumns() + $first->getColumns(),
        $part->getIndexes() + $first->getIndexes(),
    );
}
$platform = new MySQL80Platform();
echo "-- MySQL dump 10.13  Distrib 8.0.36, for Linux (x86_64)\nSET @@SESSION.SQL_LOG_BIN= 0;\n";
echo "CREATE DATABASE /*!32312 IF NOT EXISTS*/ `live` /*!80016 DEFAULT ENCRYPTION='N' */;\nUSE `live`;\n";
echo "SET FOREIGN_KEY_CHECKS=0;\nSET SQL_MODE='NO_AUTO_VALUE_ON_ZERO';\n";
foreach ($tables as $table) {
    $name = $table->getName();
    $plain = trim($name, '`"');
    if (str_starts_with($plain, 'cache_')) {
        continue; // many teams leave these out
    }
    $table->addOption('charset', 'utf8mb4')->addOption('collation', 'utf8mb4_0900_ai_ci')->addOption('engine', 'InnoDB');
    foreach ($table->getColumns() as $column) {
        if ($column->getType() instanceof StringType && $column->getLength() === null) {
            $column->setLength(255); // SQLite needs none
        }
    }
    foreach ($platform->getCreateTableSQL($table) as $sql) {
        echo preg_replace('/`(\w+)\((\d+)\)`/', '`$1`($2)', $sql) . ";\n"; // the length of a key
    }
    foreach ($connection->executeQuery("SELECT * FROM $plain")->iterateAssociative() as $row) {
        $values = array_map(static fn($value): string => match (true) {
            $value === null => 'NULL',
            is_int($value), is_float($value) => (string)$value,
            default => "'" . addcslashes((string)$value, "\0\n\r\\'\"\x1a") . "'",
        }, $row);
        echo "INSERT INTO `$plain` (`" . implode('`,`', array_keys($row)) . '`) VALUES (' . implode(',', $values) . ");\n";
    }
}
echo "CREATE DEFINER=`live`@`%` SQL SECURITY DEFINER VIEW `titles` AS SELECT title FROM pages;\n";
echo "-- Dump completed on 2026-12-24 12:00:00\n";

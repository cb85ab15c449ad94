<?php

$EM_CONF[$_EXTKEY] = [
    'title' => 'Redis with Sentinel',
    'description' => 'Caches, sessions and locks in Redis, through failovers of Redis Sentinel',
    'category' => 'misc',
    'state' => 'beta',
    'version' => '0.0.0',
    'constraints' => [
        'depends' => ['typo3' => '12.4.0-14.3.99', 'php' => '8.1.0-8.99.99'],
        'conflicts' => [],
        'suggests' => ['reports' => ''],
    ],
];

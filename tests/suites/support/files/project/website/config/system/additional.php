<?php

$GLOBALS['TYPO3_CONF_VARS']['DB']['Connections']['Default'] = ['host' => 'db.acme.example'];
$GLOBALS['TYPO3_CONF_VARS']['MAIL']['transport'] = 'smtp';

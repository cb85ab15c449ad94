<?php

declare(strict_types=1);

// PHP's own web server runs this for each request, as a real one would: files are sent, all other paths are TYPO3's.
if (is_file($_SERVER['DOCUMENT_ROOT'] . parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH))) {
    return false;
}
$isBackend = str_starts_with($_SERVER['REQUEST_URI'], '/typo3/') && is_file($_SERVER['DOCUMENT_ROOT'] . '/typo3/index.php');
$_SERVER['SCRIPT_NAME'] = $_SERVER['PHP_SELF'] = $isBackend ? '/typo3/index.php' : '/index.php';
$_SERVER['SCRIPT_FILENAME'] = $_SERVER['DOCUMENT_ROOT'] . $_SERVER['SCRIPT_NAME'];
chdir(dirname($_SERVER['SCRIPT_FILENAME']));
require $_SERVER['SCRIPT_FILENAME'];

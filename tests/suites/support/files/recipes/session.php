<?php

// Counts the visits in a PHP session.

declare(strict_types=1);

session_start();
echo $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;

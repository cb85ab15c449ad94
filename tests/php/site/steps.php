<?php

/* Runs the steps in `do` in their order. `gate` creates the file in that parameter, and waits until it is gone. */

declare(strict_types=1);

function waitAtGate(string $path): void
{
    touch($path);
    while (file_exists($path)) {
        usleep(2_000);
    }
}

foreach (explode(',', $_GET['do']) as $step) {
    match ($step) {
        'start' => session_start(),
        'start_lax' => session_start(['use_strict_mode' => false]),
        'read' => session_start(['read_and_close' => true]),
        'count' => $_SESSION['count'] = ($_SESSION['count'] ?? 0) + 1,
        'uncount' => $_SESSION['count']--,
        'log_in' => session_regenerate_id(true) && $_SESSION['user'] = 'ada',
        'log_out' => session_destroy(),
        'reset' => session_reset(),
        'close' => session_write_close(),
        'gate' => waitAtGate($_GET['gate']),
    };
}
echo json_encode((object) $_SESSION);

<?php

/*
 * A visitor's counter. `do` lists further actions, `pause` is the seconds before the end of the request.
 * With `gate` the request creates that file, and keeps its session open until the file is gone.
 * All other parameters are options of session_start().
 */

declare(strict_types=1);

$actions = array_fill_keys(explode(',', $_GET['do'] ?? ''), true);
$options = array_diff_key($_GET, array_flip(['do', 'pause', 'gate']));

session_start($options + ['read_and_close' => isset($actions['read_and_close'])]);
if (!isset($actions['unchanged'])) {
    $_SESSION['count'] = ($_SESSION['count'] ?? 0) + 1;
}
if (isset($actions['create_id'])) {
    session_create_id();
}
if (isset($actions['log_in'])) {
    session_regenerate_id(isset($actions['delete_old']));
    setcookie('language', 'de');
}
if (isset($actions['mark'])) {
    register_shutdown_function(static function (): void {
        $_SESSION['marked'] = true;
    });
}
echo json_encode(['count' => $_SESSION['count'] ?? 0, 'handler' => session_module_name()] + $_SESSION);
if (isset($_GET['pause'])) {
    usleep((int) (1e6 * (float) $_GET['pause']));
}
if (isset($_GET['gate'])) {
    touch($_GET['gate']);
    while (file_exists($_GET['gate'])) {
        usleep(2_000);
    }
}
if (isset($actions['flush'])) {
    echo str_repeat(' ', 100_000);
}
match (true) {
    isset($actions['abort']) => session_abort(),
    isset($actions['destroy']) => session_destroy(),
    isset($actions['regenerate']) => session_regenerate_id(),
    isset($actions['regenerate_and_delete']) => session_regenerate_id(true),
    isset($actions['reset']) => session_reset(),
    isset($actions['die']) => posix_kill(getmypid(), 9),
    isset($actions['fail']) => throw new RuntimeException('the application fails'),
    isset($actions['twice']) => session_write_close() && session_start() && session_write_close()
        && session_write_close(),
    default => null,
};

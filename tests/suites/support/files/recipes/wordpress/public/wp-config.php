<?php

declare(strict_types=1);

define('DB_HOST', getenv('DB_HOST'));
define('DB_NAME', 'site');
define('DB_USER', 'site');
define('DB_PASSWORD', getenv('PASSWORD'));
define('WP_HOME', "http://{$_SERVER['HTTP_HOST']}");
define('WP_SITEURL', WP_HOME);
define('WP_CONTENT_DIR', __DIR__ . '/wp-content');
define('WP_DEFAULT_THEME', 'twentytwentythree');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
$table_prefix = 'wp_';

require dirname(__DIR__) . '/recipe.php';
require_once ABSPATH . 'wp-settings.php';

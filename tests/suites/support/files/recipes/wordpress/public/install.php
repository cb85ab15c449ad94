<?php

declare(strict_types=1);

const WP_INSTALLING = true;

require __DIR__ . '/wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';

add_filter('pre_wp_mail', '__return_true');
add_filter('pre_http_request', static fn () => new WP_Error());
wp_install('Site', 'editor', 'editor@site.example', false, '', getenv('PASSWORD'));
update_option('active_plugins', ['redis-cache/redis-cache.php']);

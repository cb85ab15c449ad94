<?php

// Saves a post and prints its ID. Without an ID, it is a new one.

declare(strict_types=1);

require __DIR__ . '/wp-load.php';

wp_set_current_user(1);
echo wp_insert_post($_POST + ['post_status' => 'publish']);

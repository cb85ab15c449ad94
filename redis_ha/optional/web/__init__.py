"""The web node: nginx, PHP-FPM with sessions in Redis, and MariaDB."""

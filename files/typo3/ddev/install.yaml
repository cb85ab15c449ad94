name: redis-ha
project_files:
  - docker-compose.redis-ha.yaml
  - redis-ha/node.sh
  - redis-ha/redis.php
  - redis-ha/settings.sh
post_install_actions:
  - |
    #ddev-description:Point TYPO3 to Redis
    bash "$DDEV_APPROOT/.ddev/redis-ha/settings.sh" add
removal_actions:
  - |
    #ddev-description:Restore TYPO3's settings
    bash "$DDEV_APPROOT/.ddev/redis-ha/settings.sh" remove

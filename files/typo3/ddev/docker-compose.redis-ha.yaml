#ddev-generated
# Three Redis nodes with a Sentinel each, beside the DDEV project.
# REDIS_HA_IMAGE in .ddev/.env names another image with redis-server and bash.
x-node: &node
  image: ${REDIS_HA_IMAGE:-redis:8}
  restart: "no"
  entrypoint: ["bash", "/redis-ha/node.sh"]
  stop_signal: SIGTERM
  init: true
  environment:
    DDEV_SITENAME: ${DDEV_SITENAME}
  # For drills. Docker selects free ports.
  ports: ["127.0.0.1::6379", "127.0.0.1::26379"]
  volumes:
    - ./redis-ha:/redis-ha:ro
  labels:
    com.ddev.site-name: ${DDEV_SITENAME}
    com.ddev.approot: ${DDEV_APPROOT}
    redis-ha.ddev-hostnames: ${DDEV_HOSTNAME}

services:
  redis-ha1:
    <<: *node
    container_name: ddev-${DDEV_SITENAME}-redis-ha1
    hostname: redis-ha1
  redis-ha2:
    <<: *node
    container_name: ddev-${DDEV_SITENAME}-redis-ha2
    hostname: redis-ha2
  redis-ha3:
    <<: *node
    container_name: ddev-${DDEV_SITENAME}-redis-ha3
    hostname: redis-ha3

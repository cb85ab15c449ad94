#!/usr/bin/env bash
# The names that a set has on a node: see redis_ha/roles/layout.py. To be sourced.
# These are the defaults. Each upload replaces this file with the names of its set.
# shellcheck disable=SC2034  # the variables are for the scripts

SET_INSTANCE=''
SET_CONFIG=/etc/redis
SET_TOOL_CONFIG=/etc/redis-ha
SET_GUARD_CONFIG=/etc/redis/guard.conf
SET_PROXY_CONFIG=/etc/redis-proxy
SET_DATA=/var/lib/redis
SET_STATE=/var/lib/redis-ha
SET_SCRIPTS=/usr/local/lib/redis-ha
SET_PROGRAMS=''
SET_ACCOUNT=redis
SET_GROUP=redis
SET_PROXY_ACCOUNT=redis-ha-proxy
SET_PREFIX=redis
SET_REDIS_UNITS=redis.service,redis-server.service
SET_DROP_IN=10-redis-ha.conf
SET_LABEL=redis-ha
SET_FIREWALL=redis_ha
SET_PRODUCT=''

#!/usr/bin/env bash
# Install Redis and Sentinel with the paths, units and settings of another tool. The programs are Debian's.
# usage: install.sh debian|geerlingguy|wittman|bitnami NUMBER MASTER
#   NUMBER  of this machine; the first one is master
#   MASTER  the address of the first one
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../../../../../provision/common/role.sh"

NUMBER=$2
MASTER=$3
SAVE=('save 900 1' 'save 300 10' 'save 60 10000')

lines() { printf '%s\n' "$@"; }

# follow DIRECTIVE PORT - print the line of a replica
follow() { [ "$NUMBER" = 1 ] || echo "$1 $MASTER $2"; }

# monitor NAME PORT - print the lines of a Sentinel
monitor() {
	lines "sentinel monitor $1 $MASTER $2 2" "sentinel down-after-milliseconds $1 3000" "sentinel failover-timeout $1 8000"
}

# start_unit NAME LINE... - create a service and start it
start_unit() {
	lines '[Service]' Restart=always "${@:2}" '[Install]' WantedBy=multi-user.target >"$UNIT_FOLDER/$1.service"
	systemctl enable --quiet --now "$1"
}

# copy_programs FOLDER NAME... - like an installation from source; Debian has one program with several names
copy_programs() {
	local name
	for name in "${@:2}"; do install -D /usr/bin/redis-check-rdb "$1/$name"; done
}

# Lines at the end of the packages' files. A short password, none for Sentinel, and only snapshots.
debian() {
	install_packages redis-server redis-sentinel
	systemctl stop redis-server redis-sentinel
	lines 'bind 0.0.0.0' 'requirepass s3cr3t' 'masterauth s3cr3t' 'maxmemory 100mb' 'maxmemory 200mb' \
		"replica-priority ${NUMBER}0" 'user shop on >of-the-shop ~* +@all' 'repl-diskless-sync-delay 0' \
		"$(follow replicaof 6379)" >>/etc/redis/redis.conf
	sed -i '/^sentinel .*mymaster/Id' /etc/redis/sentinel.conf
	lines "$(monitor shop 6379)" 'sentinel auth-pass shop s3cr3t' >>/etc/redis/sentinel.conf
	systemctl start redis-server redis-sentinel
}

# geerlingguy/ansible-role-redis, which has no Sentinel: an included file, a disabled command, no password.
geerlingguy() {
	install_packages redis-server redis-sentinel
	systemctl stop redis-server redis-sentinel
	lines 'protected-mode no' 'maxclients 4000' >/etc/redis/local.conf
	lines '# Ansible managed' 'daemonize yes' 'pidfile /var/run/redis/redis-server.pid' 'port 6379' 'bind 0.0.0.0' \
		'timeout 300' 'logfile /var/log/redis/redis-server.log' 'databases 16' "${SAVE[@]}" 'dbfilename dump.rdb' \
		'dir /var/lib/redis' 'appendonly no' 'appendfsync everysec' 'include /etc/redis/local.conf' \
		'rename-command KEYS ""' "$(follow replicaof 6379)" >/etc/redis/redis.conf
	monitor mymaster 6379 >/etc/redis/sentinel.conf
	systemctl start redis-server redis-sentinel
}

# DavidWittman/ansible-redis: names with the port, daemons, old directives. The third machine has only Sentinels.
wittman() {
	local port
	install_packages redis-tools
	copy_programs /opt/redis/bin redis-server redis-check-{rdb,aof}
	rm /usr/bin/redis-check-*
	install -d -o redis /etc/redis /run/redis
	[ "$NUMBER" = 3 ] || wittman_server redis_6380 6380 '' 'port 6380' "${SAVE[@]}" 'slave-priority 100' \
		'slave-read-only yes' 'min-slaves-max-lag 10' 'requirepass of-wittman' 'masterauth of-wittman' \
		'maxclients 10000' 'maxmemory 300000000' 'appendonly no' 'dbfilename shop.rdb' 'lua-time-limit 5000' \
		'notify-keyspace-events ""' 'hash-max-ziplist-entries 512' 'list-max-ziplist-entries 512' \
		'client-output-buffer-limit slave 256mb 64mb 60' "$(follow slaveof 6380)"
	for port in 26379 $([ "$NUMBER" != 3 ] || echo 26380); do
		wittman_server "sentinel_$port" "sentinel_$port" --sentinel "port $port" 'requirepass of-the-sentinels' \
			"$(monitor master01 6380)" 'sentinel auth-pass master01 of-wittman'
	done
}

# wittman_server UNIT NAME OPTION LINE...
wittman_server() {
	install -d -o redis "/var/lib/redis/$2"
	lines 'daemonize yes' "pidfile /run/redis/$2.pid" "dir /var/lib/redis/$2" 'logfile ""' 'syslog-enabled yes' \
		"${@:4}" | install -o redis -m 640 /dev/stdin "/etc/redis/$2.conf"
	start_unit "$1" Type=forking User=redis "PIDFile=/run/redis/$2.pid" LimitNOFILE=16384 \
		"ExecStart=/opt/redis/bin/redis-server /etc/redis/$2.conf $3"
}

# Bitnami's paths: a start script, another account, an append-only file, and an ACL file without `default`.
bitnami() {
	local base=/opt/bitnami/redis
	install_packages redis-tools
	copy_programs "$base/bin" redis-server redis-check-{rdb,aof}
	copy_programs "$base-sentinel/bin" redis-sentinel
	rm /usr/bin/redis-check-*
	userdel redis
	useradd --system --gid root bitnami
	mkdir -p "$base"{,-sentinel}/{etc,logs} /bitnami/redis/data
	lines 'user default off' 'user admin on >of-the-admin ~* &* +@all' 'user copy on >of-the-copy ~* &* +@all' \
		>"$base/etc/users.acl"
	lines 'dir /bitnami/redis/data' "logfile $base/logs/redis.log" 'appendonly yes' 'save ""' \
		"aclfile $base/etc/users.acl" 'masteruser copy' 'masterauth of-the-copy' 'rename-command FLUSHALL ""' \
		"$(follow replicaof 6379)" >"$base/etc/redis.conf"
	lines 'dir /tmp' 'requirepass of-the-sentinels' "$(monitor mymaster 6379)" 'sentinel auth-user mymaster copy' \
		'sentinel auth-pass mymaster of-the-copy' >"$base-sentinel/etc/sentinel.conf"
	lines '#!/bin/sh' "exec $base/bin/redis-server $base/etc/redis.conf --daemonize no" |
		install -D /dev/stdin /opt/bitnami/scripts/redis/run.sh
	chown -R bitnami "$base"{,-sentinel}/{etc,logs} /bitnami/redis
	start_unit bitnami.redis User=bitnami ExecStart=/opt/bitnami/scripts/redis/run.sh
	start_unit bitnami.sentinel User=bitnami "ExecStart=$base-sentinel/bin/redis-sentinel $base-sentinel/etc/sentinel.conf"
}

"$1"

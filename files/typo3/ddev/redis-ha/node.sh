#!/usr/bin/env bash
#ddev-generated
# Run a Redis and a Sentinel. In new containers redis-ha1 is master; later the Sentinels decide.
# usage: node.sh [address | start SERVER | signal SIGNAL SERVER...]
# Drills use the commands. SERVER is redis or sentinel.
set -euo pipefail

FOLDER=/tmp/redis-ha

# address [NODE] - wait for it, because all containers start at the same time.
# All DDEV projects share a network, so only the name of the container is unique.
address() {
	local name=ddev-$DDEV_SITENAME-${1:-$HOSTNAME}
	for _ in {1..300}; do
		getent ahostsv4 "$name" | awk 'NR == 1 {print $1}' | grep . && return
		sleep 0.2
	done
	echo "$name does not start" >&2
	return 1
}

write_settings() {
	local master own server
	master=$(address redis-ha1)
	own=$(address)
	for server in redis sentinel; do
		cat >"$server.conf" <<-END
			dir $FOLDER
			daemonize yes
			pidfile $FOLDER/$server.pid
			logfile $FOLDER/$server.log
			protected-mode no
		END
	done
	cat >>redis.conf <<-END
		appendonly yes
		maxmemory 128mb
		maxmemory-policy volatile-ttl
		min-replicas-to-write 1
		min-replicas-max-lag 1
		repl-diskless-sync-delay 0
	END
	[ "$own" = "$master" ] || echo "replicaof $master 6379" >>redis.conf
	cat >>sentinel.conf <<-END
		port 26379
		sentinel monitor mymaster $master 6379 2
		sentinel down-after-milliseconds mymaster 2000
		sentinel failover-timeout mymaster 10000
	END
}

# Containers may get other addresses at each start. The servers have stored the old ones.
follow_addresses() {
	local node new moves='' file
	for node in redis-ha{1..3}; do
		new=$(address "$node") || continue
		[ ! -e "$node.address" ] || moves+="$(<"$node.address") $new "
		echo "$new" >"$node.address"
	done
	for file in redis.conf sentinel.conf; do
		awk -v moves="$moves" '
			BEGIN { for (i = split(moves, word); i > 0; i -= 2) new[word[i - 1]] = word[i] }
			{ for (i = 1; i <= NF; i++) if ($i in new) $i = new[$i]; print }
		' "$file" >"$file.new"
		mv "$file.new" "$file"
	done
}

# signal SIGNAL SERVER... - print the time
signal() {
	local server
	for server in "${@:2}"; do
		[ -e "$server.pid" ] && kill "-$1" "$(<"$server.pid")" || return
	done
	echo "$EPOCHREALTIME"
}

# start SERVER - unless it runs
start() {
	signal 0 "$1" &>/dev/null && return
	case $1 in
	redis) redis-server redis.conf ;;
	sentinel) redis-server sentinel.conf --sentinel ;;
	esac
}

run() {
	[ -e sentinel.conf ] || write_settings
	follow_addresses
	rm -f ./*.pid
	start redis
	start sentinel
	exec tail --quiet -F redis.log sentinel.log
}

mkdir -p "$FOLDER"
cd "$FOLDER"
"${@:-run}"

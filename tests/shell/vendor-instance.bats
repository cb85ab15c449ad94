#!/usr/bin/env bats
# shellcheck disable=SC1090,SC1091,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/redis/vendor-instance.sh on a local node, with a stub of the server.

load stubs
load nodes

setup() {
	create_node
	write_pid='while [[ $1 != --pidfile ]]; do shift; done; echo 4194304 >"$2"'
}

@test "the second Redis is started and stopped, and its files are removed" {
	mkdir -p "$root/var/lib/redis"
	sleep 600 3>&- &
	stub redis-server '
		while [[ $1 != --pidfile ]]; do shift; done
		echo '"$!"' >"$2"'
	vendor_instance=(bash "$provision/redis/vendor-instance.sh")
	run "${vendor_instance[@]}" start --root "$root" --port 6390 --address 127.0.0.11
	[ "$status" -eq 0 ]
	grep -q '^redis-server --port 6390 --bind 127.0.0.11 ' "$calls"
	[ -n "$(ls "$root/var/lib/redis")" ]
	run "${vendor_instance[@]}" stop --root "$root" --port 6390 --address 127.0.0.11
	[ "$status" -eq 0 ]
	[ -z "$(ls "$root/var/lib/redis")" ]
	wait_until has_ended $!
}

@test "without redis-server, valkey-server is started" {
	mkdir -p "$root/var/lib/redis"
	limit_path valkey-server
	stub valkey-server "$write_pid"
	PATH=$limited run bash "$provision/redis/vendor-instance.sh" start --root "$root" --port 6390 --address 127.0.0.11
	[ "$status" -eq 0 ]
	grep -q '^valkey-server --port 6390 --bind 127.0.0.11 ' "$calls"
}

@test "the server uses the distribution's configuration file if it is saved" {
	mkdir -p "$root/var/lib/redis"
	echo 'appendonly no' >"$root/etc/redis/redis.conf.vendor"
	stub redis-server "$write_pid"
	run bash "$provision/redis/vendor-instance.sh" start --root "$root" --port 6390 --address 127.0.0.11
	[ "$status" -eq 0 ]
	grep -q "^redis-server $root/var/lib/redis/vendor-6390/redis.conf --port 6390 " "$calls"
	grep -q '^appendonly no$' "$root/var/lib/redis/vendor-6390/redis.conf"
}

@test "a server that writes no pid file is an error" {
	mkdir -p "$root/var/lib/redis"
	stub redis-server 'exit 0'
	fast_clock
	run bash "$provision/redis/vendor-instance.sh" start --root "$root" --port 6390 --address 127.0.0.11
	[ "$status" -eq 2 ]
	[[ $output == *"redis-server has not written its pid file within 5 s" ]]
}

@test "a server that does not stop is killed" {
	mkdir -p "$root/var/lib/redis/vendor-6390"
	bash -c 'trap "" TERM; echo $$ >"$0"; exec sleep 600' "$root/var/lib/redis/vendor-6390/pid" 3>&- &
	disown
	wait_until test -s "$root/var/lib/redis/vendor-6390/pid"
	fast_clock
	run bash "$provision/redis/vendor-instance.sh" stop --root "$root" --port 6390 --address 127.0.0.11
	[ "$status" -eq 0 ]
	wait_until has_ended $!
}

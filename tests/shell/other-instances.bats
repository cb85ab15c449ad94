#!/usr/bin/env bats
# shellcheck disable=SC2154  # variables of the helpers
# provision/redis/other-instances.sh with a test folder as the machine.

load stubs

setup() {
	use_stubs
	stub systemctl 'echo redis_6379.service'
	root=$BATS_TEST_TMPDIR/root
	mkdir -p "$root"/{etc/redis,var/lib/redis/shop,proc}
	config redis.conf 'dir /var/lib/redis' 'appendonly yes'
}

# config NAME LINE...
config() { printf '%s\n' "${@:2}" >"$root/etc/redis/$1"; }

# server PID UNIT FOLDER [TITLE] - add a process that works in this folder
server() {
	mkdir "$root/proc/$1"
	echo redis-server >"$root/proc/$1/comm"
	echo "0::/system.slice/$2" >"$root/proc/$1/cgroup"
	echo "${4:-redis-server *:6400}" >"$root/proc/$1/cmdline"
	ln -s "$root$3" "$root/proc/$1/cwd"
}

# finds LINE... - with a space for each tab
finds() {
	PROC=$root/proc run bash "$BATS_TEST_DIRNAME/../../provision/redis/other-instances.sh" --root "$root" \
		--config /etc/redis/redis.conf --units redis.service,redis-server.service
	[ "$status" -eq 0 ]
	[ "${output//$'\t'/ }" = "$(printf '%s\n' "$@")" ]
}

@test "our Redis, its included files and Sentinels are no other instances" {
	config redis.conf 'include /etc/redis/redis-local.conf'
	config redis-local.conf 'dir /var/lib/redis'
	config redis-sentinel.conf 'dir /var/lib/redis' 'sentinel monitor shop 192.0.2.1 6400 2'
	server 10 redis-server.service /var/lib/redis
	server 12 redis_6379.service /var/lib/redis # redis.service is its alias
	server 11 other.service /var/lib/redis 'redis-server *:26400 [sentinel]'
	finds
}

@test "a stopped instance uses the names of its file, however that is written" {
	printf 'DIR "/var/lib/redis/"\r\ndbfilename x.rdb\r\n# dbfilename y.rdb\r\n\tdbfilename  '"'dump-shop.rdb'" >"$root/etc/redis/redis-shop.conf"
	finds 'dump-shop.rdb /etc/redis/redis-shop.conf'
}

@test "an instance with the default names uses ours" {
	config redis-shop.conf 'dir /var/lib/redis' 'appendonly yes'
	finds {dump.rdb,appendonlydir}' /etc/redis/redis-shop.conf'
}

@test "an instance uses its whole subfolder, and nothing if it works elsewhere" {
	config redis-shop.conf 'dir /var/lib/redis/shop/data'
	config redis-blog.conf 'dir /var/lib/redis-blog'
	finds 'shop /etc/redis/redis-shop.conf'
}

@test "included files count, and ours is reported" {
	config redis-shop.conf 'include /etc/redis/*.conf' 'dir /srv'
	finds '/etc/redis/redis.conf /etc/redis/redis-shop.conf'
}

@test "a running instance has the file and the options of its unit" {
	config 6400.conf 'dbfilename one.rdb'
	stub systemctl '[[ $* != *ExecStart* ]] || echo "{ path=/usr/bin/redis-server ; argv[]=/usr/bin/redis-server /etc/redis/6400.conf --dbfilename two.rdb --requirepass secret ; pid=0 }"'
	server 10 shop.service /var/lib/redis
	finds 'two.rdb shop.service'
}

@test "a server that was started by hand has unknown names" {
	server 10 session-1.scope /var/lib/redis
	server 11 session-1.scope /var/lib/redis/shop
	server 12 session-1.scope /etc
	finds '. process 10' 'shop process 11'
}

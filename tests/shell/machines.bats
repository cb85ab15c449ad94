#!/usr/bin/env bats
# shellcheck disable=SC2154  # variables of the helpers
# Scripts for existing machines, with test folders: examine.sh, kernel.sh, replaced.sh, take-down.sh.
# bats file_tags=slow

load stubs

COMMON=$BATS_TEST_DIRNAME/../../provision/common

setup() {
	use_stubs
	root=$BATS_TEST_TMPDIR/root
	mkdir -p "$root"
}

# server PID NAME UNIT COMMAND... - add a process to the folder that stands for /proc
server() {
	mkdir -p "$root/$1"
	printf '%s\n' "$2" >"$root/$1/comm"
	printf '0::/system.slice/%s\n' "$3" >"$root/$1/cgroup"
	printf '%s\0' "${@:4}" >"$root/$1/cmdline"
}

# examine [MKTEMP] - run examine.sh; this replaces the command that writes to /etc and /var/lib
examine() {
	stub mktemp "${1:-echo $root/probe}"
	PROC=$root OURS=$root/ours run bash "$COMMON/examine.sh" --ports 6379,26379 --units redis.service,redis-server.service
}

@test "a Redis of another tool is found by its port or its unit, without its password" {
	server 10 redis-server redis-server.service /usr/bin/redis-server 127.0.0.1:7000
	server 11 valkey-server docker-1.scope valkey-server --requirepass secret
	server 12 redis-sentinel other.service 'redis-sentinel *:26379'
	server 13 redis-server other.service redis-server '*:6379'
	server 14 nginx nginx.service nginx
	examine
	[ "$status" -eq 0 ]
	[[ $output == clock\ * ]]
	[[ $output == *'server redis-server.service redis-server 127.0.0.1:7000'* ]]
	[[ $output == *'server other.service redis-server *:6379'* ]]
	[[ $output != *secret* && $output != *docker* && $output != *nginx* ]]
}

@test "a Sentinel of this tool is no obstacle on a machine without Redis" {
	server 10 redis-sentinel redis-sentinel.service 'redis-sentinel *:26379'
	touch "$root/info-period.sh"
	examine
	[ "$status" -eq 0 ]
	[[ $output != *server* ]]
}

@test "a Redis of this tool is no obstacle" {
	server 10 redis-server redis-server.service redis-server 127.0.0.1:6379
	touch "$root/ours"
	examine
	[[ $output != *server* ]]
}

# selinux MODE NOTIFY - run examine.sh for a set with unusual ports and with scripts
selinux() {
	stub getenforce "echo $1"
	stub getsebool "echo 'redis_enable_notify --> $2'"
	stub semanage 'printf "http_port_t tcp 80, 6380\nredis_port_t     tcp      26380-26390, 6379, 16379, 26379\n"'
	stub mktemp "echo $root/probe"
	PROC=$root run bash "$COMMON/examine.sh" --ports - --units - --all-ports 6380,26379,26381 --scripts yes
}

@test "SELinux: ports and scripts that the policy refuses get their commands" {
	selinux Enforcing off
	[ "$(grep ^selinux <<<"$output")" = $'selinux semanage port -a -t redis_port_t -p tcp 6380\nselinux setsebool -P redis_enable_notify on' ]
	selinux Enforcing on
	[[ $output != *setsebool* ]]
	selinux Permissive off
	[[ $output == clock* && $output != *selinux* ]]
}

@test "a file system without room is reported" {
	stub df 'printf "Avail\n100\n"'
	examine
	[[ $output == *'unwritable /var/lib less than 50 MiB are free'* ]]
}

@test "a folder that cannot be written is reported with the reason" {
	examine 'echo "mktemp: failed to create file: Read-only file system" >&2; exit 1'
	[[ $output == *'unwritable /etc Read-only file system'* ]]
}

@test "copies of replaced files are private, and only five are kept" {
	mkdir -p "$root/etc/redis" "$root/var/lib/redis-ha/replaced/2020-01-0"{1,2,3,4,5}-000000
	echo old >"$root/etc/redis/redis.conf"
	run bash "$COMMON/replaced.sh" --root "$root" /etc/redis/redis.conf /etc/redis/missing
	[ "$status" -eq 0 ]
	[ "$(cat "$output/etc/redis/redis.conf")" = old ]
	[ "$(stat -c %a "$output")" = 700 ]
	[ "$(find "$root/var/lib/redis-ha/replaced" -mindepth 1 -maxdepth 1 | wc -l)" -eq 5 ]
	[ ! -e "$root/var/lib/redis-ha/replaced/2020-01-01-000000" ]
}

# kernel_settings OVERCOMMIT SOMAXCONN HUGE_PAGES
kernel_settings() {
	mkdir -p "$root/proc/sys/vm" "$root/proc/sys/net/core" "$root/sys/kernel/mm/transparent_hugepage"
	echo "$1" >"$root/proc/sys/vm/overcommit_memory"
	echo "$2" >"$root/proc/sys/net/core/somaxconn"
	echo "$3" >"$root/sys/kernel/mm/transparent_hugepage/enabled"
	stub systemctl 'echo 65535'
	stub sysctl ''
}

kernel() { run bash "$COMMON/kernel.sh" --root "$root" "$@"; }

@test "missing kernel settings are set now and at each boot" {
	kernel_settings 0 128 '[always] madvise never'
	stub systemd-detect-virt 'exit 1'
	kernel --check
	[ "$output" = ':: kernel due' ]
	[ ! -e "$root/etc" ]
	kernel
	[ "$output" = ':: kernel changed' ]
	grep -qx 'vm.overcommit_memory = 1' "$root/etc/sysctl.d/60-redis-ha.conf"
	grep -qx 'net.core.somaxconn = 1024' "$root/etc/sysctl.d/60-redis-ha.conf"
	grep -q 'transparent_hugepage/enabled - - - - madvise' "$root/etc/tmpfiles.d/redis-ha.conf"
	grep -q '^sysctl --load' "$calls"
	[ "$(cat "$root/sys/kernel/mm/transparent_hugepage/enabled")" = madvise ]
}

@test "right kernel settings that were made by hand keep their values, also after a boot" {
	kernel_settings 1 65535 'always madvise [never]'
	stub systemd-detect-virt 'exit 1'
	kernel
	[ "$output" = ':: kernel changed' ]
	grep -qx 'vm.overcommit_memory = 1' "$root/etc/sysctl.d/60-redis-ha.conf"
	grep -qx 'net.core.somaxconn = 65535' "$root/etc/sysctl.d/60-redis-ha.conf"
	grep -q 'transparent_hugepage/enabled - - - - never' "$root/etc/tmpfiles.d/redis-ha.conf"
	[ "$(cat "$root/sys/kernel/mm/transparent_hugepage/enabled")" = never ]
	kernel_settings 1 65535 'always madvise [never]'
	kernel
	[ "$output" = ':: kernel ok' ]
}

@test "right kernel settings that each boot makes need no file" {
	kernel_settings 1 4096 'always [madvise] never'
	mkdir -p "$root/usr/lib/sysctl.d"
	echo 'vm.overcommit_memory=1' >"$root/usr/lib/sysctl.d/10-own.conf"
	echo 'ro quiet transparent_hugepage=madvise' >"$root/proc/cmdline"
	stub systemd-detect-virt 'exit 1'
	kernel
	[ "$output" = ':: kernel ok' ]
	[ ! -e "$root/etc" ]
}

@test "an address that the machine lacks is reported with those that it has" {
	stub mktemp "echo $root/probe"
	stub hostname 'echo "192.0.2.11 2001:db8::11 "'
	# shellcheck disable=SC2016  # for the stub
	stub ip '[ "$3" != 192.0.2.11 ] || echo "local $3 dev lo"'
	run bash "$COMMON/examine.sh" --ports 1 --units - --address 198.51.100.11
	[ "${lines[0]}" = 'addresses 192.0.2.11 2001:db8::11' ]
	run bash "$COMMON/examine.sh" --ports 1 --units - --address 192.0.2.11
	[[ ${lines[0]} == clock* ]]
}

@test "a container says what its host needs" {
	kernel_settings 0 4096 'always [madvise] never'
	stub systemd-detect-virt ''
	kernel
	[ "$output" = "note a container cannot change its kernel; set on its host: vm.overcommit_memory = 1
:: kernel ok" ]
	[ ! -e "$root/etc" ]
}

NAMES=(--name appendonlydir --name dump.rdb)

@test "take-down.sh needs a word and processes" {
	run bash "$COMMON/take-down.sh" --process redis=redis.service
	[ "$status" -eq 2 ]
	run bash "$COMMON/take-down.sh" purge
	[ "$output" = 'take-down.sh: --process is needed' ]
}

@test "purge keeps the data under another name, and brings back the configuration of the distribution" {
	mkdir -p "$root/etc/redis" "$root/etc/redis-proxy" "$root/etc/systemd/system/redis.service.d" \
		"$root/var/lib/redis/appendonlydir" "$root/var/lib/redis/dump.rdb.replaced-2020-01-01" "$root/var/lib/redis-ha/due"
	echo secret >"$root/etc/redis/redis.conf"
	echo distribution >"$root/etc/redis/redis.conf.vendor"
	touch "$root/etc/systemd/system/redis.service.d/10-redis-ha.conf" "$root/var/lib/redis-ha/replication"
	stub systemctl ''
	run bash "$COMMON/take-down.sh" purge "${NAMES[@]}" --root "$root" --process redis=redis.service
	[ "$status" -eq 0 ]
	[[ $output == *"note its data are in $root/var/lib/redis/appendonlydir.replaced-"* ]]
	grep -q 'systemctl disable --now redis.service' "$calls"
	[ "$(cat "$root/etc/redis/redis.conf")" = distribution ]
	[ "$(find "$root/var/lib/redis" -mindepth 1 -maxdepth 1 | wc -l)" -eq 2 ]
	[ -z "$(find "$root/etc" -name '10-redis-ha.conf')" ]
	[ "$(ls "$root/var/lib/redis-ha")" = replaced ]
	grep -rqx secret "$root/var/lib/redis-ha/replaced"
	run bash "$COMMON/take-down.sh" purge-data "${NAMES[@]}" --root "$root" --process redis=redis.service
	[ "$status" -eq 0 ]
	[ -z "$(ls "$root/var/lib/redis")" ]
}

@test "a Redis that keeps failing is stopped before its guard, and a running one after it" {
	processes=(--process guard=redis-guard.service --process redis=redis.service)
	stub systemctl '[[ $* != "is-active --quiet redis.service" ]]'
	run bash "$COMMON/take-down.sh" stop --root "$root" "${processes[@]}"
	[ "$(sed -n 's/^systemctl disable --now //p' "$calls" | xargs)" = 'redis.service redis-guard.service' ]
	: >"$calls"
	stub systemctl 'exit 0'
	run bash "$COMMON/take-down.sh" stop --root "$root" "${processes[@]}"
	[ "$(sed -n 's/^systemctl disable --now //p' "$calls" | xargs)" = 'redis-guard.service redis.service' ]
}

@test "a purge deletes nothing if systemd does not answer" {
	touch_files var/lib/redis/dump.rdb
	for failure in 'echo "Failed to connect to bus: No such file or directory" >&2; exit 1' 'exit 1' 'exit 137'; do
		stub systemctl "$failure"
		run bash "$COMMON/take-down.sh" purge-data "${NAMES[@]}" --root "$root" --process redis=redis.service
		[ "$status" -eq 2 ]
		[ -e "$root/var/lib/redis/dump.rdb" ]
	done
}

@test "a service that was never installed counts as stopped" {
	# shellcheck disable=SC2016  # the stub expands them
	stub systemctl 'case $1 in
		is-active) exit 3 ;;
		is-enabled) echo "Failed to get unit file state for $3: No such file or directory" >&2 && exit 1 ;;
		stop) exit 5 ;;
		esac'
	run bash "$COMMON/take-down.sh" stop --root "$root" --process redis=redis.service
	[ "$status" -eq 0 ]
	[ -z "$output" ]
}

@test "a machine without a Redis can be purged" {
	mkdir -p "$root/etc/systemd/system"
	stub systemctl 'exit 0'
	run bash "$COMMON/take-down.sh" purge --root "$root" --process web=redis-web.service
	[ "$status" -eq 0 ]
}

# touch_files PATH... - create files with our header, as in a copy of one of ours
touch_files() {
	local path
	for path; do install -D <(echo '# Managed by redis-ha') "$root/$path"; done
}

all_files() { find "$root" -type f ! -path '*/replaced/*' -printf '%P\n' | sort; }

@test "a purge removes our programs too, and nothing of other instances" {
	stub systemctl '[[ $* != *@26380* ]]'
	touch_files etc/redis/{redis-shop,sentinel-shop,sentinel-26400}.conf usr/local/lib/redis-ha/bin/python3 \
		var/lib/redis/{dump-shop.rdb,shop/dump.rdb,dump-shop.rdb.replaced-2020-01-01}
	others=$(all_files)
	touch_files etc/redis/{redis,guard,sentinel,sentinel-26380}.conf usr/local/lib/redis-ha/release \
		etc/systemd/system/redis-guard.service var/lib/redis/{dump.rdb,appendonlydir/manifest}
	for word in purge purge-data; do
		run bash "$COMMON/take-down.sh" "$word" "${NAMES[@]}" --root "$root" --process redis=redis.service
		[ "$status" -eq 0 ]
	done
	[ "$(all_files)" = "$others" ]
	[[ $output == *'keeps what may belong to another Redis: '*dump-shop.rdb* ]]
}

@test "a purge without our Redis leaves the default instance of the machine" {
	stub systemctl ''
	mkdir -p "$root"/etc/{redis,systemd/system}
	echo 'port 6379' >"$root/etc/redis/redis.conf"
	touch_files var/lib/redis/dump.rdb
	run bash "$COMMON/take-down.sh" purge-data "${NAMES[@]}" --root "$root" --process guard=redis-guard.service
	[ "$status" -eq 0 ]
	[ "$(all_files)" = $'etc/redis/redis.conf\nvar/lib/redis/dump.rdb' ]
}

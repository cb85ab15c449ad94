#!/usr/bin/env bats
# shellcheck disable=SC2030,SC2031,SC2016,SC2154  # a subshell for each test
# provision/faults/*.sh with stubs of nft, systemd and mount: no root, and no change of networks or disks.
# bats file_tags=slow

load stubs

setup() {
	faults=$BATS_TEST_DIRNAME/../../provision/faults
	ruleset=$BATS_TEST_TMPDIR/ruleset
	limited=$BATS_TEST_TMPDIR/limited
	mkdir -p "$limited"
	use_stubs
	for name in systemctl systemd-run mount umount; do stub "$name" 'exit 0'; done
	stub nft 'case $1 in -f) cat >"'"$ruleset"'" ;; list) [ -e "'"$ruleset"'" ] ;; delete) rm "'"$ruleset"'" ;; esac'
}

# is_fault_time LINE - whether it has the time of a fault in microseconds
is_fault_time() {
	grep -qxE ':: struck [0-9]+\.[0-9]{6}' <<<"$1"
}

network() {
	run bash "$faults/network.sh" "$@"
}

# drops - print the rules that drop packets
drops() {
	grep drop "$ruleset" | grep -v table | tr -s ' '
}

# --- network.sh

@test "a network cut replaces only the drill's own nftables table" {
	network cut --others 10.0.0.12,10.0.0.13
	[ "$status" -eq 0 ]
	is_fault_time "${lines[0]}"
	[ "${lines[1]}" = ':: network changed' ]
	[ "$(grep '^nft' "$calls")" = 'nft -f -' ]
	[ "$(grep table "$ruleset")" = "$(printf '%s\n' 'table inet redis_ha_drill' \
		'delete table inet redis_ha_drill' 'table inet redis_ha_drill {')" ]
	refute grep -E 'flush|policy drop' "$ruleset"
	[ "$(drops)" = "$(printf '%s\n' 'ip saddr { 10.0.0.12,10.0.0.13 } drop' \
		'ip daddr { 10.0.0.12,10.0.0.13 } drop')" ]
}

@test "a network cut can drop packets in one direction only" {
	network cut --others 10.0.0.12 --direction in
	[ "$(drops)" = 'ip saddr { 10.0.0.12 } drop' ]
	grep -q 'hook input' "$ruleset"
	refute grep -q 'hook output' "$ruleset"
	network cut --others 10.0.0.12 --direction out
	[ "$(drops)" = 'ip daddr { 10.0.0.12 } drop' ]
	grep -q 'hook output' "$ruleset"
	refute grep -q 'hook input' "$ruleset"
}

@test "a network cut can be limited to ports" {
	network cut --others 10.0.0.12 --direction in --ports 26379,26380
	[ "$(drops)" = "$(printf '%s\n' 'ip saddr { 10.0.0.12 } tcp sport { 26379,26380 } drop' \
		'ip saddr { 10.0.0.12 } tcp dport { 26379,26380 } drop')" ]
}

@test "a network cut can drop a percentage of the packets" {
	network cut --others 10.0.0.12 --percent 10
	[ "$(drops)" = "$(printf '%s\n' 'ip saddr { 10.0.0.12 } numgen random mod 100 < 10 drop' \
		'ip daddr { 10.0.0.12 } numgen random mod 100 < 10 drop')" ]
}

@test "the timer is restarted, and deletes only the drill's table" {
	network arm
	[ "$status" -eq 0 ]
	[ "$(cat "$calls")" = "$(printf '%s\n' 'systemctl stop redis-ha-drill-network.timer' \
		'systemctl reset-failed redis-ha-drill-network.service' \
		'systemd-run --quiet --unit=redis-ha-drill-network --on-active=180 --timer-property=AccuracySec=1s nft delete table inet redis_ha_drill')" ]
	network arm --seconds 5
	grep -q -- '--on-active=5 ' "$calls"
}

@test "healing stops the timer and deletes the table; a second run changes nothing" {
	network cut --others 10.0.0.12
	: >"$calls"
	network heal
	[ "$output" = ':: network changed' ]
	[ "$(grep -v reset-failed "$calls")" = "$(printf '%s\n' 'systemctl stop redis-ha-drill-network.timer' \
		'nft list table inet redis_ha_drill' 'nft delete table inet redis_ha_drill')" ]
	network heal
	[ "$status" -eq 0 ]
	[ "$output" = ':: network ok' ]
}

@test "without nftables, cutting is an error and healing is not" {
	for tool in bash dirname cat; do ln -s "$(command -v "$tool")" "$limited"; done
	for tool in systemctl systemd-run; do ln -s "$stubs/$tool" "$limited"; done
	for words in arm "cut --others 10.0.0.12"; do
		# shellcheck disable=SC2086 # words
		PATH=$limited run bash "$faults/network.sh" $words
		[ "$status" -eq 2 ]
		[ "$output" = 'network.sh: needs nftables: install the package of that name' ]
	done
	[ ! -s "$calls" ]
	PATH=$limited run bash "$faults/network.sh" heal
	[ "$status" -eq 0 ]
	[ "$output" = ':: network ok' ]
}

@test "a table that nft refuses is an error" {
	stub nft 'exit 1'
	network cut --others 10.0.0.12
	[ "$status" -eq 2 ]
	[ "$output" = 'network.sh: nft rejects the table' ]
}

@test "network.sh refuses wrong arguments before any change" {
	network cut
	[ "$output" = 'network.sh: --others is needed' ]
	network cut --others 10.0.0.12 --direction up
	[ "$output" = 'network.sh: --direction must be in, out or both' ]
	network cut --all yes
	[ "$output" = 'network.sh: unknown option: --all' ]
	network
	[ "$output" = 'network.sh: the first argument must be arm, cut or heal' ]
	[ "$status" -eq 2 ]
	[ ! -s "$calls" ]
}

# --- signal.sh

# start_service NAME - start a process, and save its ID as the main process of NAME.service
start_service() {
	sleep 600 3>&- &
	disown # bash would report the kill
	echo $! >"$BATS_TEST_TMPDIR/$1.service"
	started+=($!)
}

teardown() {
	for pid in "${started[@]}"; do kill -KILL "$pid" 2>/dev/null || true; done
}

# state PID - print the process state: T is stopped, nothing is ended
state() {
	ps -o state= -p "$1" || true
}

is_stopped() { [ "$(state "$1")" = T ]; }

@test "a signal reaches the main processes of all services, and its time is printed" {
	started=()
	start_service redis
	start_service sentinel
	stub systemctl 'cat "'"$BATS_TEST_TMPDIR"'/$4"'
	before=$(date +%s)
	run bash "$faults/signal.sh" STOP redis.service sentinel.service
	[ "$status" -eq 0 ]
	is_fault_time "$output"
	time=${output#:: struck }
	[ "${time%.*}" -ge "$before" ]
	[ "${time%.*}" -le "$(date +%s)" ]
	for pid in "${started[@]}"; do wait_until is_stopped "$pid"; done
	LC_ALL=de_DE.UTF-8 run bash "$faults/signal.sh" KILL redis.service sentinel.service
	is_fault_time "$output"
	for pid in "${started[@]}"; do wait_until has_ended "$pid"; done
}

@test "if one of the services does not run, no signal is sent" {
	started=()
	start_service redis
	echo 0 >"$BATS_TEST_TMPDIR/sentinel.service"
	stub systemctl 'cat "'"$BATS_TEST_TMPDIR"'/$4"'
	run bash "$faults/signal.sh" KILL redis.service sentinel.service
	[ "$status" -eq 2 ]
	[ "$output" = 'signal.sh: sentinel.service is not running' ]
	[ -n "$(state "${started[0]}")" ]
	run bash "$faults/signal.sh" KILL
	[ "$output" = 'signal.sh: usage: signal.sh KILL|STOP UNIT...' ]
}

# --- disk.sh

# start_redis PID - simulate a running Redis, with test folders for /proc and the disk
start_redis() {
	proc=$BATS_TEST_TMPDIR/proc
	real=$BATS_TEST_TMPDIR/appendonlydir
	redis_view=$proc/$1/root$real
	mkdir -p "$redis_view" "$real" "$proc/$1/fd"
	touch "$proc/$1/mountinfo"
	stub systemctl "echo $1"
	stub mount "echo '49 1 0:1 / $real rw - tmpfs redis-ha-drill rw,size=16m' >>'$proc/$1/mountinfo'"
	stub umount ": >'$proc/$1/mountinfo'"
	stub dd 'for word; do [[ $word != of=* ]] || touch "${word#of=}"; done; exit 1'
	sed -e "s|^PROC=.*|PROC=$proc|" -e "s|^FOLDER=.*|FOLDER=$real|" \
		-e "s|^\. .*/common/|. \"$faults/../common/|" "$faults/disk.sh" >"$BATS_TEST_TMPDIR/disk.sh"
}

disk() {
	: >"$calls"
	run bash "$BATS_TEST_TMPDIR/disk.sh" "$@"
}

# disk_actions - print the commands that disk.sh has run, except systemctl
disk_actions() {
	grep -v '^systemctl' "$calls"
}

@test "the small file system is mounted once, in the mount namespace of Redis" {
	start_redis 42
	disk mount
	[ "$output" = ':: disk changed' ]
	[ "$(disk_actions)" = "mount --namespace 42 -t tmpfs -o size=16m,mode=750,uid=redis,gid=redis redis-ha-drill $real" ]
	disk mount
	[ "$output" = ':: disk ok' ]
	[ -z "$(disk_actions)" ]
}

@test "the small file system is filled and emptied; the real disk is not" {
	start_redis 42
	disk mount
	disk fill
	is_fault_time "${lines[0]}"
	[ "${lines[1]}" = ':: disk changed' ]
	[ -e "$redis_view/ballast" ]
	disk empty
	[ "$output" = ':: disk changed' ]
	[ ! -e "$redis_view/ballast" ]
	[ -z "$(ls "$real")" ]
}

@test "without the small file system, nothing is filled" {
	start_redis 42
	disk fill
	[ "$status" -eq 2 ]
	[ "$output" = 'disk.sh: no file system is mounted for this drill' ]
	[ -z "$(disk_actions)" ]
}

@test "before the small file system is unmounted, its data are copied to the real disk" {
	start_redis 42
	disk mount
	echo 1 >"$redis_view/appendonly.aof.2.incr.aof"
	echo 2 >"$redis_view/appendonly.aof.manifest"
	touch "$redis_view/ballast" "$redis_view/temp-appendonly.aof.incr"
	disk unmount
	[ "$output" = ':: disk changed' ]
	[ "$(ls "$real")" = "$(printf '%s\n' appendonly.aof.2.incr.aof appendonly.aof.manifest)" ]
	[ "$(disk_actions)" = "umount --lazy --namespace 42 $real" ]
	disk unmount
	[ "$output" = ':: disk ok' ]
}

@test "unmount reports a change while Redis still writes to the unmounted file system" {
	start_redis 42
	ln -s /appendonly.aof.2.incr.aof "$proc/42/fd/9"
	disk unmount
	[ "$output" = ':: disk changed' ]
	[ -z "$(disk_actions)" ]
}

@test "after Redis has ended, there is nothing to empty or unmount" {
	start_redis 0
	rm -r "$proc"
	for word in empty unmount; do
		disk "$word"
		[ "$status" -eq 0 ]
		[ "$output" = ':: disk ok' ]
	done
	disk mount
	[ "$output" = 'disk.sh: Redis is not running' ]
}

@test "a Redis older than 7 is an error" {
	start_redis 42
	rmdir "$redis_view"
	disk mount
	[ "$status" -eq 2 ]
	[[ $output == *'needs Redis 7 or newer'* ]]
	[ -z "$(disk_actions)" ]
}

@test "disk.sh refuses a wrong argument" {
	start_redis 42
	disk format
	[ "$status" -eq 2 ]
	[ "$output" = 'disk.sh: the argument must be mount, fill, empty, unmount or look' ]
}

#!/usr/bin/env bats
# shellcheck disable=SC1090,SC1091,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/redis/upgrade.sh on Debian, with stubs of apt and systemd.

load stubs
load nodes
load packages

setup() {
	create_node
}

# debian_machine - create a machine with newer packages; $running/UNIT has the start time of a unit
debian_machine() {
	newer_debian
	program=$BATS_TEST_TMPDIR/redis-server
	touch "$program"
	stub systemctl '
		unit='"$running"'/${*: -1}
		case "$*" in
		is-active*) [[ -e $unit ]] ;;
		*ExecStart" "*) echo "{ path='"$program"' ; argv[]='"$program"' --daemonize no ; ignore_errors=no }" ;;
		*ExecMainStartTimestamp*) cat "$unit" ;;
		restart* | start*) date >"$unit" ;;
		reset-failed*) ;;
		*) echo "{ path='"$program"' ; argv[]='"$program"' }" ;;
		esac'
	for unit in redis.service redis-sentinel.service redis-server.service; do
		date -d '1 hour' >"$running/$unit"
	done
	project
	mkdir -p "$machine/etc/redis"
}

upgrade() {
	: >"$calls"
	run bash "$project/redis/upgrade.sh" "$@" \
		--process redis=redis.service,redis-server.service --process sentinel=redis-sentinel.service
}

restarted() {
	sed -n 's/^systemctl \(restart\|start\) //p' "$calls"
}

@test "--check lists newer packages, and changes nothing" {
	debian_machine
	upgrade --check
	[ "$status" -eq 0 ]
	[ "$output" = $'package redis-tools 1.0 2.0\npackage redis-server 1.0 2.0' ]
	[ -z "$(restarted)" ]
}

@test "--check lists processes that still run the old version" {
	debian_machine
	date -d '1 hour ago' >"$running/redis-sentinel.service"
	upgrade --check
	[ "${lines[-1]}" = 'restart sentinel' ]
}

@test "packages restarts nothing, and restart installs nothing" {
	debian_machine
	date -d '1 hour ago' >"$running/redis-sentinel.service"
	upgrade packages
	[ "$output" = $':: packages changed\n:: vendor ok' ]
	[ -z "$(restarted)" ]
	upgrade restart
	[ "$output" = $':: redis ok\n:: sentinel changed' ]
	[ "$(restarted)" = redis-sentinel.service ]
}

@test "a held package with a newer version is listed, and keeps back the others" {
	debian_machine
	echo 'hold installed 1.0' >"$installed/redis-server"
	stub apt-cache 'printf "%s:\n  Installed: 1.0\n  Candidate: 2.0\n" "${*: -1}"'
	upgrade --check
	[ "$output" = 'held redis-server 1.0 2.0' ]
	upgrade
	[ "$status" -eq 0 ]
	[ "$(cat "$installed"/redis-{server,tools})" = $'hold installed 1.0\ninstall installed 1.0' ]
	stub apt-cache 'printf "%s:\n  Installed: 1.0\n  Candidate: 1.0\n" "${*: -1}"'
	upgrade --check
	[[ $output != *held* ]]
}

@test "an upgrade restarts Redis, then Sentinel" {
	debian_machine
	for unit in "$running"/*; do date -d '1 hour ago' >"$unit"; done
	upgrade
	[ "$status" -eq 0 ]
	[ "$output" = $':: packages changed\n:: vendor ok\n:: redis changed\n:: sentinel changed' ]
	[ "$(restarted | wc -l)" -eq 2 ]
	[[ $(restarted) == redis*$'\n'redis-sentinel.service ]]
}

@test "without newer packages, nothing restarts" {
	debian_machine
	upgrade
	upgrade
	[ "$output" = $':: packages ok\n:: vendor ok\n:: redis ok\n:: sentinel ok' ]
	[ -z "$(restarted)" ]
}

@test "a process that an earlier upgrade has stopped is started" {
	debian_machine
	rm "$running"/redis.service "$running"/redis-server.service
	upgrade
	[ "$status" -eq 0 ]
	[[ $output == *$':: redis changed\n:: sentinel ok' ]]
}

@test "if Redis does not start, Sentinel is not restarted" {
	debian_machine
	for unit in "$running"/*; do date -d '1 hour ago' >"$unit"; done
	sed -i 's/restart\* | start\*) date.*/restart* | start*) exit 1 ;;/' "$stubs/systemctl"
	stub journalctl 'echo "Illegal instruction"'
	upgrade
	[ "$status" -eq 2 ]
	[[ $output == *'Illegal instruction'*'does not start' ]]
	[ "$(restarted | wc -l)" -eq 1 ]
}

@test "if the installation fails, nothing restarts" {
	debian_machine
	for unit in "$running"/*; do date -d '1 hour ago' >"$unit"; done
	stub apt-get 'echo "post-installation script returned error exit status 1"; exit 100'
	upgrade
	[ "$status" -eq 2 ]
	[ -z "$(restarted)" ]
	[ ! -e "$policy" ]
}

@test "the new package's configuration file is saved for comparison" {
	debian_machine
	echo ours >"$machine/etc/redis/redis.conf"
	echo theirs >"$machine/etc/redis/redis.conf.dpkg-dist"
	upgrade
	[[ $output == *':: vendor changed'* ]]
	[ "$(cat "$machine/etc/redis/redis.conf.vendor")" = theirs ]
	[ "$(cat "$machine/etc/redis/redis.conf")" = ours ]
	[ ! -e "$machine/etc/redis/redis.conf.dpkg-dist" ]
}

@test "a missing --process is an error" {
	for check in '' --check; do
		run bash "$provision/redis/upgrade.sh" ${check:+"$check"}
		[ "$status" -eq 2 ]
		[ "$output" = 'upgrade.sh: --process is needed' ]
	done
	[ ! -s "$calls" ]
}

@test "Enterprise Linux 9: the stream with Redis 7 is announced by --check, and enabled by the upgrade" {
	debian_machine
	newer_enterprise
	echo 6.2.7-1 >"$installed/redis"
	limit_path dnf rpm systemctl
	for tool in date sed; do ln -sf "$(command -v "$tool")" "$limited"; done
	PATH=$limited upgrade --check
	[ "$output" = 'package redis 6.2.7-1 redis:7' ]
	refute grep -q 'module enable' "$calls"
	PATH=$limited upgrade
	[ "${lines[0]}" = ':: packages changed' ]
	[ "$(grep '^dnf -q -y' "$calls")" = $'dnf -q -y module enable redis:7\ndnf -q -y upgrade redis' ]
}

#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2016,SC2034,SC2154,SC2329  # stubs, and sourced code
# The scripts of the role `monitor`, in the cases that the test machines do not have.

load stubs
load nodes

setup() {
	create_node
	systemd
	folder=$BATS_TEST_TMPDIR/opt
	units=$root/etc/systemd/system
	mkdir -p "$folder" "$units"
}

old_pythons() { for name in python3 python3.{11..20}; do stub "$name" 'exit 1'; done; }

# configure FUNCTION... - run functions of 2-configure.sh on a machine without a server
configure() (
	source "$provision/monitor/2-configure.sh"
	FOLDER=$folder PAYLOAD=$payload
	as_monitor() { "$@"; }
	have() { false; }
	for step; do "$step"; done
)

@test "a check refuses a system whose Python is too old" {
	old_pythons
	run bash "$provision/monitor/1-provision.sh" --check
	[ "$status" -eq 2 ]
	[[ $output == *'needs Python 3.11 or newer'* ]]
}

@test "a newer Python beside the system's is enough" {
	old_pythons
	stub python3.12 'exit 0'
	run bash "$provision/monitor/1-provision.sh"
	[ "$output" = ':: packages ok' ]
}

@test "a server that does not run is left out, and backups stay unchecked" {
	mkdir "$payload/server"
	echo 'Redis 8.0.2' >"$payload/server/version"
	printf '#!/bin/sh\necho kernel too old\nexit 1\n' >"$payload/server/redis-server"
	run configure install_server warn_without_server
	[ "$status" -eq 0 ]
	[[ $output == *'Redis 8.0.2 does not run here: kernel too old'*'backups stay unchecked'*/usr/local/bin* ]]
	[ -z "$(ls "$folder")" ]
}

@test "a failed backup is only a warning" {
	echo missing >"$payload/last-backup"
	stub systemctl 'exit 1'
	run configure take_backup
	[ "$status" -eq 0 ]
	[[ ${lines[1]} == 'note warning: the backup failed'* ]]
}

@test "removal keeps other people's units, and backups even beside the program" {
	mkdir -p "$root"/opt/redis-ha-monitor/{backups,release-1}
	echo '# Written by `redis-ha up`.' >"$units/redis-ha-monitor.service"
	echo '[Timer]' >"$units/redis-ha-backup.timer"
	bash "$provision/common/remove-monitor.sh" --root "$root" --check
	[ -e "$units/redis-ha-monitor.service" ]
	bash "$provision/common/remove-monitor.sh" --root "$root"
	[ "$(ls "$units")" = redis-ha-backup.timer ]
	[ "$(ls "$root/opt/redis-ha-monitor")" = backups ]
}

#!/usr/bin/env bats
# shellcheck disable=SC2030,SC2031,SC2154,SC2162,SC2329  # variables of bats; functions for the guard
# files/guard/guard.sh with a test server that replies with the text of a file.

load stubs

setup() {
	export folder=$BATS_TEST_TMPDIR
	notes=$folder/notes
	set_info run1 slave up 0
	set_priority 0
	touch "$folder/rounds"
	python3 -IS "$BATS_TEST_DIRNAME/redis.py" "$folder" 3>&- &
	server=$!
	wait_until test -s "$folder/port"
	port=$(<"$folder/port")
	cat >"$folder/guard.conf" <<-EOF
		address 127.0.0.1
		port $port
		password a,b+c#d&e%f\$HOME "g' 
		priority 100
		restart_grace_s 600
		notes $notes
	EOF
}

teardown() {
	[ -z "${guard-}" ] || stop_guard
	kill "$server"
}

# set_info RUN ROLE LINK SYNCING [MASTER_PORT] - set the server's reply to INFO; by default, the master is down
set_info() {
	printf '%s\r\n' "run_id:$1" loading:0 "role:$2" "master_link_status:$3" "master_sync_in_progress:$4" \
		master_host:127.0.0.1 "master_port:${5:-1}" master_replid:abc master_repl_offset:42 \
		master_replid2:0 second_repl_offset:-1 db0:keys=3,expires=0 db2:keys=4,expires=0 >"$folder/info.new"
	mv "$folder/info.new" "$folder/info"
}

# set_priority PRIORITY - as an operator or a restart does
set_priority() {
	echo "$1" >"$folder/priority.new"
	mv "$folder/priority.new" "$folder/priority"
}

# guard [SECONDS] - start it with this pause between its checks, and with time for slow replies.
# Each pause adds a line to the file `rounds`.
guard() {
	(
		export pause_s=${1:-0.02}
		read() {
			case "$*" in
			'-r -t 1 -u '*) echo >>"$folder/rounds" && builtin read -r -t "$pause_s" "${@:4}" ;;
			'-r -t 1 '*) builtin read -r -t 60 "${@:4}" ;;
			*) builtin read "$@" ;;
			esac
		}
		timeout() { "${@:2}"; }
		export -f read timeout
		exec bash "$BATS_TEST_DIRNAME/../../files/guard/guard.sh" "$folder/guard.conf"
	) 3>&- &
	guard=$!
}

stop_guard() {
	kill "$guard"
	wait "$guard"
	guard=
}

# has_priority PRIORITY - whether the guard has set it last; nothing if it has set none
has_priority() { [ "$(tail -n 1 "$folder/priorities" 2>/dev/null)" = "$1" ]; }

has_rounds() { [ "$(wc -l <"$folder/rounds")" -ge "$1" ]; }

# keeps_priority PRIORITY - whether the priority is the same after two more whole checks of the guard
keeps_priority() {
	wait_until has_rounds $(($(wc -l <"$folder/rounds") + 3))
	has_priority "$1"
}

# has_note TEXT - whether the guard has recorded it
has_note() { grep -qs "$1" "$notes"; }

@test "a replica gets its priority when it is in sync, and the state of its data is recorded" {
	set_info run1 slave down 0
	guard
	keeps_priority ''
	set_info run1 slave up 0
	wait_until has_priority 100
	wait_until has_note 'role=replica synced=yes history=abc offset=42 parent=0 parent_offset=-1 keys=7 run=run1'
	grep -Fxq "a,b+c#d&e%f\$HOME \"g' " "$folder/password"
}

@test "the guard records the last state before it ends" {
	guard 600
	wait_until has_rounds 1
	has_note offset=42
	sed -i 's/^master_repl_offset:42/master_repl_offset:99/' "$folder/info"
	stop_guard
	has_note offset=99
}

@test "a replica has priority 0 during a full resync" {
	guard
	wait_until has_priority 100
	set_info run1 slave down 1
	wait_until has_priority 0
	wait_until has_note synced=no
	set_info run1 slave down 0
	keeps_priority 0
	set_info run1 slave up 0
	wait_until has_priority 100
}

@test "a replica that loses its master keeps its priority" {
	guard
	wait_until has_priority 100
	set_info run1 slave down 0
	keeps_priority 100
}

@test "after a short stop, a replica that was in sync can be promoted while its master is down" {
	echo "time=$(($(date +%s) - 60)) role=replica synced=yes run=run0 " >"$notes"
	set_info run1 slave down 0
	guard
	wait_until test -s "$folder/priorities"
	[ "$(tail -n 1 "$folder/priorities")" -gt 1000000000 ]
}

@test "of two such replicas, the one with the newer data has the better priority" {
	local priorities=()
	for ago in 300 60; do
		rm -f "$folder/priorities"
		set_priority 0
		echo "time=$(($(date +%s) - ago)) role=replica synced=yes run=run0 " >"$notes"
		set_info run1 slave down 0
		guard
		wait_until test -s "$folder/priorities"
		priorities+=("$(cat "$folder/priorities")")
		stop_guard
	done
	[ "${priorities[0]}" -gt "${priorities[1]}" ]
}

@test "a replica keeps priority 0 after a long stop, after an aborted sync, and while its master answers" {
	for case in "$(($(date +%s) - 700)) yes 1" "$(date +%s) no 1" "$(date +%s) yes $port"; do
		read -r time synced master <<<"$case"
		echo "time=$time role=replica synced=$synced run=run0 " >"$notes"
		set_info run1 slave down 0 "$master"
		guard
		keeps_priority ''
		stop_guard
	done
}

@test "a priority of 0 that an operator has set stays until the operator changes it" {
	guard
	wait_until has_priority 100
	set_priority 0
	wait_until has_note by_hand=yes
	set_info run2 slave up 0
	rm "$folder/priorities"
	keeps_priority ''
	set_priority 100
	wait_until has_priority 100
}

@test "a node with priority 0 in the inventory keeps it" {
	sed -i 's/^priority .*/priority 0/' "$folder/guard.conf"
	guard
	keeps_priority ''
	wait_until has_note synced=yes
}

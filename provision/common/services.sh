#!/usr/bin/env bash
# Control processes by name, with systemd or with the supervisord of a local environment. UNITS has
# the systemd units. For supervisord, set SUPERVISOR (its configuration file) and NODE. To be sourced;
# needs lib.sh.

SUPERVISOR=
NODE=
# The stop timeout in seconds; then the process is killed
STOPS_S=30
# The output of `supervisorctl status` for the node, empty if it is outdated
STATES=
# The possible unit names of each process, separated by commas
declare -gA UNITS=()
# The reload signal of each process that does not use HUP
declare -gA SIGNALS=()
# The folders of unit files
UNIT_FOLDERS=(/etc/systemd/system /usr/lib/systemd/system /lib/systemd/system)

# finish_restarts - ignore SIGTERM from now on: it would leave a process stopped between its stop and its start
finish_restarts() { trap '' TERM; }

# read_states - read the states of all supervisord processes at once, because each call is slow;
# valid until a process is started
read_states() {
	[ -z "$SUPERVISOR" ] || STATES=$(supervisor_control status "$NODE:*")
}

service_enabled() { _service enabled "$1"; }
service_enable() { _service enable "$1"; }
service_disable() { _service disable "$1"; }
service_active() { _service active "$1"; }
service_outdated() { _service outdated "$1"; }
service_start() { _service start "$1"; }
service_restart() { _service restart "$1"; }
service_reload() { _service reload "$1"; }
service_stop() { _service stop "$1"; }
service_kill() { _service kill "$1"; }

_service() {
	local unit
	if [ -n "$SUPERVISOR" ]; then
		"supervisor_$1" "$2"
	else
		# `set -e` has no effect in the `if` of a caller
		unit=$(unit_of "$2") || exit
		"systemd_$1" "$unit" "$2"
	fi
}

# unit_of NAME - print the unit; of several names, the one with a unit file that is not an alias
unit_of() {
	local names name
	[ -n "${UNITS[$1]-}" ] || die "--process: no unit of $1"
	IFS=, read -ra names <<<"${UNITS[$1]}"
	if [ ${#names[@]} -gt 1 ]; then
		for name in "${names[@]}"; do
			if has_unit_file "$name"; then
				echo "$name"
				return
			fi
		done
	fi
	echo "${names[0]}"
}

# has_unit_file UNIT - whether it has a file; a symbolic link is an alias
has_unit_file() {
	local folder
	for folder in "${UNIT_FOLDERS[@]}"; do
		if [ -f "$folder/$1" ] && [ ! -L "$folder/$1" ]; then return 0; fi
	done
	return 1
}

# ask_systemd QUESTION UNIT - succeed for yes, fail for no, and die if systemd gives no answer
ask_systemd() {
	local error status=0
	error=$(systemctl "$1" --quiet "$2" 2>&1) || status=$?
	case $status:$error in
	0:*) ;;
	# Before version 253, is-enabled reports a missing unit as an error
	1: | [34]:* | 1:*'unit file state'*'No such file'*) return 1 ;;
	*) die "systemctl $1 $2 failed: ${error:-status $status}" ;;
	esac
}

systemd_enabled() { ask_systemd is-enabled "$1"; }
systemd_enable() { quietly systemctl enable "$1"; }
systemd_disable() { quietly systemctl disable --now "$1"; }
systemd_active() { ask_systemd is-active "$1"; }
# systemd_outdated UNIT - whether its program was replaced on disk after its start. This compares times:
# in a container, root cannot read /proc/PID/exe of another user's process.
systemd_outdated() {
	local program started
	systemd_active "$1" || return 1
	program=$(systemctl show --property=ExecStart --value "$1" | sed -n 's/^{ path=\([^ ;]*\).*/\1/p')
	# The `date` of uutils misreads the names of other time zones
	started=$(TZ=UTC systemctl show --property=ExecMainStartTimestamp --value "$1")
	[ "$(stat -L -c %Z "$program")" -gt "$(date -d "$started" +%s)" ]
}

# While a failed unit waits for its restart, `start` succeeds without starting it. A second one joins the next attempt.
systemd_start() {
	started_or_die start "$1"
	systemd_is_changing "$1" || return 0
	started_or_die start "$1"
	! systemd_is_changing "$1" || die_with_log "$1"
}
systemd_is_changing() { [[ $(systemctl is-active "$1") == @(activating|deactivating) ]]; }

# systemd_restart UNIT NAME - report the step `killed` if it did not stop in time
systemd_restart() {
	local begun=$SECONDS
	started_or_die restart "$1"
	[ $((SECONDS - begun)) -ge "$STOPS_S" ] || return 0
	! journalctl --no-pager --output=cat --since="-$((SECONDS - begun + 1))s" --unit="$1" |
		grep -q 'timed out. Killing' || report "$2" killed
}

systemd_stop() { quietly stop_unit "$1"; }
# stop_unit UNIT - status 5 means that there is no such unit: a named set gets its units with its files
stop_unit() { systemctl stop "$1" || [ $? = 5 ]; }
systemd_kill() { ! systemd_active "$1" || quietly systemctl kill --signal=KILL "$1"; }
systemd_reload() { quietly systemctl reload "$1"; }

# started_or_die start|restart UNIT - if it fails, print the end of the unit's log
started_or_die() {
	# This fails if the unit has not failed
	systemctl reset-failed "$2" 2>/dev/null || true
	systemctl "$1" "$2" 2>/dev/null || die_with_log "$2"
}

die_with_log() {
	# There may be no journal
	journalctl --no-pager --output=cat --lines=5 --unit="$1" >&2 || true
	die "$1 does not start"
}

# supervisord starts all its processes: there is nothing to enable.
supervisor_enabled() { :; }
supervisor_enable() { :; }
# supervisor_disable NAME - stop it until `up` removes it: after SIGTERM, supervisord would restart some programs
supervisor_disable() { supervisor_control stop "$NODE:$1" >/dev/null; }
supervisor_kill() { supervisor_disable "$1"; }
supervisor_active() {
	local states
	states=${STATES:-$(supervisor_control status "$NODE:$1")} || exit
	grep -Eq "^$NODE:$1 +RUNNING" <<<"$states"
}
supervisor_reload() { quietly supervisorctl -c "$SUPERVISOR" signal "${SIGNALS[$1]-HUP}" "$NODE:$1"; }

supervisor_start() {
	STATES=
	case $(supervisor_control start "$NODE:$1") in *": started") return ;; esac
	# another program may have started it
	supervisor_control status "$NODE:$1" | grep -Eq 'RUNNING|STARTING' || {
		# There may be no output yet
		supervisor_control tail "$NODE:$1" | tail -n 2 >&2 || true
		die "$NODE:$1 does not start"
	}
}

supervisor_restart() {
	supervisor_stop "$1"
	supervisor_start "$1"
}

# `supervisorctl stop` sends SIGKILL, which drills need, so this sends SIGTERM first. It waits for a
# process that is still starting: supervisord would count its exit as a failed start.
supervisor_stop() {
	! grep -Eq "^$NODE:$1 +STOPPED" <<<"$STATES" || return 0
	# A process that fails at every start stays in this state
	supervisor_leaves STARTING "$1" || true
	if supervisor_active "$1"; then
		# It may have just exited
		supervisor_control signal TERM "$NODE:$1" >/dev/null || true
		within "$STOPS_S" supervisor_has_ended || {
			supervisor_control stop "$NODE:$1" >/dev/null
			report "$1" killed
		}
	fi
}

# supervisor_leaves STATE NAME - wait until it is in another state, and save that in STATES; fail after
# the stop timeout
supervisor_leaves() { within "$STOPS_S" supervisor_has_left "$@"; }
supervisor_has_left() {
	STATES=$(supervisor_control status "$NODE:$2") || exit
	! grep -q "$1" <<<"$STATES"
}

# supervisor_has_ended - whether the process in STATES has exited. This reads /proc: supervisorctl
# takes longer than most processes need to exit, and Sentinels measure how long a Redis is down.
supervisor_has_ended() { ! [[ $STATES =~ pid\ ([0-9]+) && -e /proc/${BASH_REMATCH[1]} ]]; }

# `supervisorctl status` exits with 3 for a stopped process, and with 4 for an unknown one or without a connection
supervisor_control() {
	local output status=0
	output=$(supervisorctl -c "$SUPERVISOR" "$@") || status=$?
	[ -z "$output" ] || echo "$output"
	case $1:$status:$output in
	"$1":0:* | status:3:* | status:4:*"ERROR (no such "*) return 0 ;;
	status:*) echo "supervisord does not answer: $output" >&2 ;;
	esac
	return 1
}

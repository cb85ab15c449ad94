#!/usr/bin/env bash
# Hold the lock of this machine as a lease, and append the lines of the standard input to the log of changes.
# usage: lock.sh LOCK LOG TIME OPERATOR COMMAND [LEASE_S [TURN]]
#   TIME     identifies the command
#   LEASE_S  the lease ends after this time without a line, or with the input
#   TURN     how often the command has had this lock before
# Its last line of output before any renewal is one of:
#   locked
#   held WHO       after `ends SECONDS` or `script PID NAME`, unless a release without leases holds it
#   overtaken WHO  another command has had the lock since the previous turn
# LOCK.lease names the current lease. Its scripts list themselves in LOCK.scripts, and share a lock on that file.
# It needs no other file and runs as `bash -s`: the disk may be full.
set -euo pipefail

# log LINE - a full disk must not stop the command that repairs it
log() { { printf '%s\t%s\n' "$TIME" "$1" >>"$LOG"; } 2>/dev/null || true; }

# write_lease STATE - the file is not truncated, because a script may be reading it
write_lease() { echo "$TIME/$TURN $1 $$ $LEASE_S" 1<>"$LOCK.lease"; }

# read_lease - fails unless the lease belongs to the process that the lock names
read_lease() {
	read -r OWNER STATE PID DURATION_S 2>/dev/null <"$LOCK.lease" && [[ $(<"$LOCK") == *"(process $PID)" ]]
}

# The machine may not have noticed that the connection of the previous turn is gone
end_previous_turn() {
	if ! flock --nonblock 9 && read_lease && [[ ${OWNER%/*} == "$TIME" ]]; then
		kill "$PID" 2>/dev/null || true
	fi
}

refuse() {
	local pid name
	if read_lease && [[ $STATE == valid && -e /proc/$PID ]]; then
		echo "ends $(($(stat -c %Y "$LOCK.lease") + DURATION_S - $(date +%s)))"
	elif ! flock --nonblock 8; then
		while read -r pid name; do
			if [ -e "/proc/$pid" ] && grep -qsx timeout "/proc/$pid/comm"; then echo "script $pid $name"; fi
		done <"$LOCK.scripts"
	fi
	echo "held $(<"$LOCK")"
	exit
}

# intervening_command HOLDER - print who has had the lock since. A refused command has changed nothing.
# Only the log survives a reboot, and only the lock's own text is there if the disk was full.
intervening_command() {
	local last log=$LOG
	last=$(<"$LOCK")
	[[ $last != "$1 (process "* ]] || return 0
	[ -f "$log" ] || log=/dev/null
	tr -d '\0' <"$log" | LAST=$last awk -F '\t' -v own="$TIME" '
		$2 == "operator" { operator = $3 }
		$2 == "command" && $1 == own { is_logged = 1; refusals = 0; split("", others); next }
		!is_logged && $1 < own { next }
		$2 == "command" { others[$1] = operator " ran `" $3 "`" }
		$2 == "refused" { refusals++; delete others[$1] }
		END {
			for (time in others) { print others[time]; exit }
			if (!refusals) print ENVIRON["LAST"]
		}'
}

# No further script starts, and the lock stays until the running ones have ended
# shellcheck disable=SC2329 # a trap calls it
end_lease() {
	trap '' TERM
	write_lease ended
	log "$RESULT"
	flock 8
}

hold() {
	local line
	RESULT=$'result\tconnection lost'
	trap end_lease EXIT
	trap exit TERM HUP PIPE
	write_lease valid
	echo locked
	while IFS= read -r -t "$LEASE_S" line; do
		case $line in
		renew) write_lease valid && echo renewed ;;
		result*) RESULT=$line && break ;;
		*) log "$line" ;;
		esac
	done
}

main() {
	LOCK=$1 LOG=$2 TIME=$3 LEASE_S=${6:-120} TURN=${7:-0}
	local operator=$4 command=$5 wait_s=$((TURN ? 10 : 1)) other=
	local holder="$operator runs \`$command\` since ${TIME:0:10} ${TIME:11:8} UTC"
	umask 077
	exec 9>>"$LOCK" 8>>"$LOCK.scripts"
	end_previous_turn
	flock --wait "$wait_s" 9 || refuse
	flock --wait 1 "$LOCK.scripts" true || refuse # they outlive a holder that was killed
	((TURN == 0)) || other=$(intervening_command "$holder")
	if [ -n "$other" ]; then
		echo "overtaken $other"
		exit
	fi
	: >"$LOCK.scripts"
	echo "$holder (process $$)" >"$LOCK"
	log $'operator\t'"$operator"
	log $'command\t'"$command"
	hold
	exit
}

main "$@"

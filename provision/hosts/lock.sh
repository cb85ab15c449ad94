#!/usr/bin/env bash
# Hold the lock of this machine until the standard input ends, and append its lines to the log of changes.
# usage: lock.sh LOCK LOG TIME OPERATOR COMMAND
# Prints `locked`, or `held` and who holds the lock. It needs no other file and runs as `bash -s`: the disk may be full.
set -euo pipefail

# log LINE - a full disk must not stop the command that repairs it
log() { { printf '%s\t%s\n' "$TIME" "$1" >>"$LOG"; } 2>/dev/null || true; }

main() {
	local lock=$1 operator=$4 command=$5 line=
	LOG=$2 TIME=$3
	umask 077
	exec 9>>"$lock"
	if ! flock --wait 1 9; then
		echo "held $(<"$lock")"
		exit
	fi
	echo "$operator runs \`$command\` since ${TIME:0:10} ${TIME:11:8} UTC (process $$)" >"$lock"
	log $'operator\t'"$operator"
	log $'command\t'"$command"
	echo locked
	until [[ $line == result* ]]; do
		IFS= read -r line || line=$'result\tconnection lost'
		log "$line"
	done
	exit
}

main "$@"

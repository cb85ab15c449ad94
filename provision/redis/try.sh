#!/usr/bin/env bash
# Test configuration files: start a server with each file, isolated from the set.
# usage: try.sh [--redis FILE] [--sentinel FILE]... [OPTION of place.sh]...
#   --redis FILE, --sentinel FILE  a configuration file of Redis, or of a Sentinel
# The server runs as Redis's user in an empty folder, without a port, and is killed afterwards. Redis is started as
# a replica, because every node may become one. Its master does not exist, so it copies no data. If a server refuses
# its file, its error is printed, and the exit status is 2. If no server is installed yet, nothing is tested.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

# The tests: redis or sentinel, a space, and the file
TRIALS=()
# The start timeout in tenths of a second
START_TIMEOUT=100
# The log line of a server that has accepted its file
READY='[Rr]eady to accept connections|Sentinel ID is'
# The log lines that follow the one with the cause, as in redis_ha/nodes/start_failure.py
SUMMARY="Critical error while loading ACLs|Failed to configure TLS|Can't load module from|Failed listening on port"
# The command that switches to Redis's user. It must not fork, as runuser does: the server would survive the kill.
AS=()
# An address and port on which no server listens
NO_MASTER=(127.0.0.1 1)
FOLDER=
SOCKET=
PID=

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--redis | --sentinel) TRIALS+=("${1#--} ${2:?}") ;;
		*) parse_place "$@" ;;
		esac
		shift 2
	done
}

# try KIND FILE
try() {
	SOCKET=$(socket_for "$2")
	local options=(--port 0 --unixsocket "${SOCKET:-s}" --dir "$FOLDER" --daemonize no --supervised no
		--pidfile "$FOLDER/pid" --logfile "" --loglevel notice)
	case $1 in
	redis) options+=(--replicaof "${NO_MASTER[@]}") ;;
	sentinel) options+=(--sentinel) ;;
	esac
	if grep -q '^tls-port' "$2"; then options+=(--tls-port 0); fi
	cp "$2" "$FOLDER/server.conf"
	[ -n "$ROOT" ] || chown -R "$OWNER" "$FOLDER"
	# The log may be read before the server has started
	: >"$FOLDER.log"
	(cd "$FOLDER" && exec "${AS[@]}" "$(server_program)" "$FOLDER/server.conf" "${options[@]}") \
		>"$FOLDER.log" 2>&1 </dev/null &
	PID=$!
	started || die "$1 refuses its configuration: $(reason)"
	end
}

# socket_for FILE - print a path in the folder of the configured socket. This tests the folder, and leaves the socket
# of the running server alone. A folder below /run may exist only while the service runs: then it is not tested.
socket_for() {
	local folder
	folder=$(sed -nE 's|^unixsocket +"?(/.*)/[^/]*"?$|\1|p' "$1" | tail -n 1)
	[ -n "$folder" ] || return 0
	[ -n "$ROOT" ] || [ -d "$folder" ] || [[ $folder != /run/* ]] || return 0
	echo "$folder/.redis-ha-try.$$"
}

# started - whether the server becomes ready
started() {
	local n
	for ((n = 0; n < START_TIMEOUT; n++)); do
		! grep -Eq "$READY" "$FOLDER.log" || return 0
		kill -0 "$PID" 2>/dev/null || break
		sleep 0.1
	done
	grep -Eq "$READY" "$FOLDER.log"
}

# reason - print the rejected line with its error, or else the last log line that gives a cause
reason() {
	local error
	error=$(grep -A 1 '^>>> ' "$FOLDER.log" | tail -n 2 | sed 's/^>>> //' | paste -sd ' ' -)
	echo "${error:-$(grep -Ev "$SUMMARY" "$FOLDER.log" | tail -n 1 | sed -E 's/^[0-9]+:.*[0-9]{2}\.[0-9]{3} . //')}"
}

end() {
	# The server may have exited
	[ -z "$PID" ] || kill -KILL "$PID" 2>/dev/null || true
	[ -z "$PID" ] || wait "$PID" 2>/dev/null || true
	PID=
}

tidy() {
	end
	[ -z "$FOLDER" ] || rm -rf "$FOLDER" "$FOLDER.log"
	[ -z "$SOCKET" ] || rm -f "$SOCKET"
}

main() {
	local trial
	parse "$@"
	have redis-server || have valkey-server || return 0
	[ -n "$ROOT" ] || AS=(setpriv --reuid="${OWNER%:*}" --regid="${OWNER#*:}" --init-groups --)
	trap tidy EXIT
	umask 077
	for trial in "${TRIALS[@]}"; do
		FOLDER=$(mktemp -d "$ROOT/tmp/redis-ha-try.XXXXXX")
		try "${trial%% *}" "${trial#* }"
		tidy
	done
}

main "$@"

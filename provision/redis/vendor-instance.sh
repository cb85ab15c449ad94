#!/usr/bin/env bash
# Start or stop a second, idle Redis with the distribution's configuration, for comparison in benchmarks.
# usage: vendor-instance.sh start|stop --port PORT --address ADDRESS [--replica-of ADDRESS] [--root FOLDER]
#   --replica-of ADDRESS  replicate from the instance at this address and the same port
#   --root FOLDER  the node is a folder: it has no vendor file, so the server's defaults are used
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/layout.sh"

ROOT=
PORT=
ADDRESS=
MASTER=

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--port) PORT=${2:?} ;;
		--address) ADDRESS=${2:?} ;;
		--replica-of) MASTER=${2:?} ;;
		--root) ROOT=${2:?} ;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
	[ -n "$PORT" ] && [ -n "$ADDRESS" ] || die "--port and --address are needed"
}

folder() {
	printf '%s/vendor-%s' "$ROOT$SET_DATA" "$PORT"
}

# The server gets a copy of the file, because it may rewrite it.
start() {
	local folder server vendor=$ROOT$SET_CONFIG/redis.conf.vendor as=() conf=
	folder=$(folder)
	server=$(server_program)
	rm -rf "$folder"
	if [ -z "$ROOT" ]; then
		install -d -o "$SET_ACCOUNT" -g "$SET_GROUP" -m 700 "$folder"
		as=(runuser -u "$SET_ACCOUNT" --)
	else
		mkdir -m 700 "$folder"
	fi
	if [ -e "$vendor" ]; then
		conf=$folder/redis.conf
		quietly install -m 600 "$vendor" "$conf"
		[ -n "$ROOT" ] || quietly chown "$SET_ACCOUNT:$SET_GROUP" "$conf"
	fi
	# `protected-mode no`: the vendor's configuration has no password
	quietly "${as[@]}" "$server" ${conf:+"$conf"} --port "$PORT" --bind "$ADDRESS" \
		--dir "$folder" --pidfile "$folder/pid" --logfile "$folder/log" \
		--daemonize yes --supervised no --protected-mode no \
		${MASTER:+--replicaof "$MASTER" "$PORT"}
	within 5 test -s "$folder/pid" || die "$server has not written its pid file within 5 s"
}

ended() { ! kill -0 "$1" 2>/dev/null; }

stop() {
	local folder pid
	folder=$(folder)
	if pid=$(cat "$folder/pid" 2>/dev/null); then
		# The server may have exited
		kill "$pid" 2>/dev/null || true
		within 5 ended "$pid" || kill -KILL "$pid" 2>/dev/null || true
	fi
	rm -rf "$folder"
}

main() {
	local word=${1-}
	[ $# -eq 0 ] || shift
	parse "$@"
	case $word in
	start | stop) "$word" ;;
	*) die "the first argument must be start or stop" ;;
	esac
}

main "$@"

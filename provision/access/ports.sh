#!/usr/bin/env bash
# Try connections from this node, and listen for them before a service is installed.
# usage: ports.sh try ADDRESS:PORT...
#        ports.sh listen PORT=UNIT...
#        ports.sh end
#   try     print `open`, `refused` or `filtered` (no answer) for each; IPv6 addresses have brackets
#   listen  accept connections on free ports for a minute, unless the unit of their service exists
#   end     stop listening
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"

UNIT=redis-ha-ports
SECONDS_LEFT=60
ATTEMPT_S=3
# The kernel's lists of TCP sockets
SOCKETS=/proc/net/tcp

# attempt ADDRESS:PORT - connect with Bash itself, so that no program has to be installed
attempt() {
	local output host=${1%:*}
	host=${host#[} host=${host%]}
	# shellcheck disable=SC2016  # for the inner shell
	if output=$(LC_ALL=C timeout "$ATTEMPT_S" bash -c '3<>"/dev/tcp/$0/$1"' "$host" "${1##*:}" 2>&1); then
		report "$1" open
	elif [[ $output == *refused* ]]; then
		report "$1" refused
	else
		report "$1" filtered
	fi
}

# is_used PORT - whether a program listens on it
is_used() {
	# There may be no IPv6
	{ cat "$SOCKETS" "${SOCKETS}6" 2>/dev/null || true; } |
		awk -v port=":$(printf '%04X' "$1")" '$4 == "0A" && $2 ~ port "$" { found = 1 } END { exit !found }'
}

all_used() {
	local port
	for port; do is_used "$port" || return 1; done
}

listen() {
	local word ports=()
	for word; do
		if ! is_used "${word%%=*}" && ! systemctl cat "${word#*=}" >/dev/null 2>&1; then ports+=("${word%%=*}"); fi
	done
	[ ${#ports[@]} -gt 0 ] || return 0
	end
	quietly systemd-run --quiet --unit="$UNIT" --property=RuntimeMaxSec="$SECONDS_LEFT" \
		systemd-socket-activate "${ports[@]/#/--listen=}" sleep infinity
	within 5 all_used "${ports[@]}" || die "cannot listen on ${ports[*]}"
}

end() {
	# It may not be running, or may have failed
	systemctl stop "$UNIT" 2>/dev/null || true
	systemctl reset-failed "$UNIT" 2>/dev/null || true
}

main() {
	local word=${1-}
	[ $# -eq 0 ] || shift
	case $word in
	try)
		for word; do attempt "$word" & done
		wait
		;;
	listen | end) "$word" "$@" ;;
	*) die "the first argument must be try, listen or end" ;;
	esac
}

main "$@"

#!/usr/bin/env bash
# Ask a Redis or a Sentinel from its own node whether it reacts. This needs no password.
# usage: ping.sh ADDRESS PORT SECONDS
# It prints one word:
#   plain    it replied, perhaps with an error
#   tls      it closed the connection, as a TLS port does
#   refused  nothing listens on that port
#   silent   it did not react in time
set -euo pipefail

ask() {
	local reply=
	if ! exec 3<>"/dev/tcp/$1/$2"; then
		echo refused
		return
	fi
	trap '' PIPE
	printf 'PING\r\n' >&3
	read -r -n 1 reply <&3
	if [[ $reply == [+-] ]]; then echo plain; else echo tls; fi
}

main() {
	local status=0
	export -f ask
	# The connection itself blocks if the server's backlog is full
	timeout "$3" bash -c 'ask "$@"' ask "$1" "$2" </dev/null 2>/dev/null || status=$?
	[ "$status" = 124 ] || return "$status"
	echo silent
}

main "$@"

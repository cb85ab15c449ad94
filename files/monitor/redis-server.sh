#!/usr/bin/env bash
# Run the copy of a Redis node's server with that node's libraries, which may be newer than this machine's.
set -euo pipefail

main() {
	local lib=${BASH_SOURCE[0]%/*}/lib
	# Redis exits if its C library cannot read this machine's locale
	export LC_ALL=C
	[ -e "$lib/loader" ] || exec "$lib/server" "$@"
	exec "$lib/loader" --library-path "$lib" "$lib/server" "$@"
}

main "$@"

#!/usr/bin/env bash
# Print the number of keys in a snapshot in the data directory, or nothing if it cannot be read.
# usage: count-keys.sh FILE [OPTION of place.sh]...
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

main() {
	local file=${1:?} report
	shift
	while [ $# -gt 0 ]; do
		parse_place "$@"
		shift 2
	done
	# The server checks a file when it is started under this name
	report=$(exec -a redis-check-rdb "$(server_program)" "$ROOT$DATA/$file" 2>&1) || return 0
	sed -n 's/^\[info\] \([0-9]*\) keys read$/\1/p' <<<"$report"
}

main "$@"

#!/usr/bin/env bash
# Print the highest database that commands in the append-only files select or swap.
# usage: highest-database.sh [OPTION of place.sh]...
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

parse() {
	while [ $# -gt 0 ]; do
		parse_place "$@"
		shift 2
	done
}

# commands - print these commands with the lines of their arguments
commands() {
	# grep fails without a match
	grep -rhaix -A 4 -e $'SELECT\r' -e $'SWAPDB\r' --include='*.aof' --exclude-dir='*.replaced-*' \
		--exclude-dir='vendor-*' --exclude-dir=restore "$ROOT$DATA" || [ $? = 1 ]
}

main() {
	export LC_ALL=C
	parse "$@"
	commands | awk '/^[0-9]+\r$/ && $0 + 0 > highest { highest = $0 + 0 } END { print highest + 0 }'
}

main "$@"

#!/usr/bin/env bash
# Keep a managed block in the hosts file.
# usage: hosts.sh --block FILE --name NAME [--file FILE]
#   --block FILE  the lines of the block; an empty file removes it
#   --name NAME   the name of the block; each environment has its own
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

BLOCK=
NAME=
FILE=/etc/hosts

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--block) BLOCK=${2:?} ;;
		--name) NAME=${2:?} ;;
		--file) FILE=${2:?} ;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
	[ -r "$BLOCK" ] && [ -n "$NAME" ] || die "--block and --name are needed"
}

# new_text - print the hosts file with the new block. Fails if the old block has no end marker.
new_text() {
	local begin="# redis-ha $NAME begin" end="# redis-ha $NAME end"
	awk -v begin="$begin" -v end="$end" '
		{ line = $0; gsub(/^[ \t]+|[ \t\r]+$/, "", line) }
		line == begin { if (inside) exit; inside = 1 }
		!inside { print }
		line == end { inside = 0 }
		END { exit inside }
	' "$FILE" || die "$FILE is unchanged, because \`$begin\` has no end; add the line \`$end\` after that block"
	[ ! -s "$BLOCK" ] || {
		printf '%s\n' "$begin"
		cat "$BLOCK"
		printf '%s\n' "$end"
	}
}

main() {
	local text
	parse "$@"
	text=$(new_text)
	if [ "$text" = "$(cat "$FILE")" ]; then
		report hosts ok
		return
	fi
	[ -w "$FILE" ] || die "$FILE is not writable; run it as root"
	# Written in place: in a container the file is a mount and cannot be replaced.
	printf '%s\n' "$text" >"$FILE"
	report hosts changed
}

main "$@"

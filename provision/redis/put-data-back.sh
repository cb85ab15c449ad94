#!/usr/bin/env bash
# Restore the data of a stopped Redis that keep-data.sh has set aside.
# usage: put-data-back.sh --folder NAME [--saved NAME]... [OPTION of place.sh]...
#   --folder NAME  the setting `appenddirname`
#   --saved NAME   a file or a folder in the data folder, with `.replaced-DATE` in its name
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

FOLDER=
SAVED=()

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--folder) FOLDER=${2:?} ;;
		--saved) SAVED+=("${2:?}") ;;
		*) parse_place "$@" ;;
		esac
		shift 2
	done
	[ -n "$FOLDER" ] || die "--folder is needed"
}

main() {
	local saved name appended=
	parse "$@"
	cd "$ROOT$DATA"
	for saved in "${SAVED[@]}"; do
		name=${saved%.replaced-*}
		[ "$name" != "$saved" ] && [ -e "$saved" ] || die "no saved data at $ROOT$DATA/$saved"
		# keep-data.sh leaves the failed data if the disk has no room
		rm -rf "$name"
		writing "$ROOT$DATA/$name" mv -T "$saved" "$name"
		if [ -d "$name" ]; then appended=$name; fi
	done
	# After a change of `appenddirname`, Redis finds its folder through a link
	[ -z "$appended" ] || [ -e "$FOLDER" ] || ln -sT "$appended" "$FOLDER"
}

main "$@"

#!/usr/bin/env bash
# Keep copies of files that are about to be replaced, for the last five changes.
# usage: replaced.sh [--root FOLDER] PATH...; prints the folder with the copies
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/layout.sh"

KEPT=$SET_STATE/replaced
GENERATIONS=5

# The copies contain passwords, so only root may read them.
main() {
	local root='' folder path
	if [ "${1-}" = --root ]; then
		root=${2:?}
		shift 2
	fi
	[ $# -gt 0 ] || die "name the files"
	folder=$root$KEPT/$(date +%F-%H%M%S)
	umask 077
	writing "$folder" mkdir -p "$folder"
	for path in "$@"; do
		[ -f "$root$path" ] || continue
		writing "$folder$path" mkdir -p "$folder${path%/*}"
		writing "$folder$path" cp -p "$root$path" "$folder$path"
	done
	find "$root$KEPT" -mindepth 1 -maxdepth 1 -type d | sort -r | tail -n +$((GENERATIONS + 1)) |
		while read -r path; do rm -rf "$path"; done
	echo "$folder"
}

main "$@"

#!/usr/bin/env bash
# Save the data of a stopped Redis that will become a replica and replace them. The date is added to their names.
# usage: keep-data.sh [--without-room fail] [OPTION of place.sh]...; prints where the data are, or why they are not saved
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

WITHOUT_ROOM=

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--without-room) WITHOUT_ROOM=${2:?} ;;
		*) parse_place "$@" ;;
		esac
		shift 2
	done
}

# data_files - print append-only folders and snapshots, without data that were saved before
data_files() {
	find . -mindepth 1 -maxdepth 1 ! -name '*.replaced-*' ! -name 'vendor-*' \
		\( -name '*.rdb' -o -name '*.aof' -o -type d -exec sh -c 'ls "$1"/*.manifest >/dev/null 2>&1' - {} \; \) -print0
}

# has_room KIB - whether the old data and a new copy of the same size fit on the disk
has_room() { [ "$(df --output=avail -k . | tail -n 1)" -gt "$1" ]; }

# unused_name FILE - print a name that does not exist yet
unused_name() {
	local name
	name=$1.replaced-$(date +%F)
	[ ! -e "$name" ] || name=$1.replaced-$(date +%F-%H%M%S)
	echo "$name"
}

main() {
	local files file size name saved=()
	parse "$@"
	cd "$ROOT$DATA"
	mapfile -d '' files < <(data_files)
	[ ${#files[@]} -gt 0 ] || return 0
	size=$(du -ck "${files[@]}" | tail -n 1 | cut -f 1)
	if ! has_room "$size"; then
		[ "$WITHOUT_ROOM" != fail ] || die "$ROOT$DATA has no room to keep the present data"
		echo "its old data are not saved: $ROOT$DATA has no room for $((size / 1024 + 1)) MiB more"
		return
	fi
	for file in "${files[@]}"; do
		name=$(unused_name "${file#./}")
		writing "$ROOT$DATA/$name" mv -T "$file" "$name"
		saved+=("$ROOT$DATA/$name")
	done
	# Remove links to the renamed folder
	find . -maxdepth 1 -xtype l -delete
	printf 'its old data are saved: %s\n' "${saved[*]}"
}

main "$@"

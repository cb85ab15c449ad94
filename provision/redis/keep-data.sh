#!/usr/bin/env bash
# Set aside the data of a stopped Redis before a full sync replaces them, by adding the date to
# their names.
# usage: keep-data.sh --name NAME... [--without-room fail] [--copy yes] [OPTION of place.sh]...
#   --name NAME  an entry of this Redis in the data directory; others may belong to another instance
#   --copy yes   leave the data in place too, because Redis will load them
# Prints where the data are, or why they are not saved.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

WITHOUT_ROOM=
COPY=
NAMES=()

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--name) NAMES+=("${2:?}") ;;
		--without-room) WITHOUT_ROOM=${2:?} ;;
		--copy) COPY=${2:?} ;;
		*) parse_place "$@" ;;
		esac
		shift 2
	done
	[ ${#NAMES[@]} -gt 0 ] || die "--name is needed"
}

# is_alias NAME - whether it links to another entry of the folder, as after a change of `appenddirname`
is_alias() { [[ -L $1 && $(readlink "$1") != */* ]]; }

# has_room KIB - whether the disk has room for the old data and a full sync of the same size
has_room() { [ "$(df --output=avail -k . | tail -n 1)" -gt "$1" ]; }

# unused_name FILE - print a name that does not exist yet
unused_name() {
	local name
	name=$1.replaced-$(date +%F)
	[ ! -e "$name" ] || name=$1.replaced-$(date +%F-%H%M%S)
	echo "$name"
}

main() {
	local file size name files=() aliases=() saved=() keep=(mv -T)
	parse "$@"
	[ -z "$COPY" ] || keep=(cp -aT)
	cd "$ROOT$DATA"
	while read -r file; do
		if is_alias "$file"; then aliases+=("./$file"); else files+=("./$file"); fi
	done < <(entries_named . "${NAMES[@]}")
	[ ${#files[@]} -gt 0 ] || return 0
	size=$(du -ck "${files[@]}" | tail -n 1 | cut -f 1)
	[ -z "$COPY" ] || size=$((2 * size))
	if ! has_room "$size"; then
		[ "$WITHOUT_ROOM" != fail ] || die "$ROOT$DATA has no room to keep the present data"
		echo "its old data are not saved: $ROOT$DATA has no room for $((size / 1024 + 1)) MiB more"
		return
	fi
	for file in "${files[@]}"; do
		name=$(unused_name "${file#./}")
		writing "$ROOT$DATA/$name" "${keep[@]}" "$file" "$name"
		saved+=("$ROOT$DATA/$name")
	done
	[ -n "$COPY" ] || rm -f "${aliases[@]}"
	printf 'its old data are saved: %s\n' "${saved[*]}"
}

main "$@"

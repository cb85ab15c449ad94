#!/usr/bin/env bash
# For the scripts that work on the files of Redis. To be sourced; it also sources lib.sh and layout.sh.
#   --root FOLDER  the node is a folder, and all files belong to the current user
# shellcheck disable=SC2034  # the variables are for the scripts

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/layout.sh"

ROOT=
DATA=$SET_DATA
OWNER=$SET_ACCOUNT:$SET_GROUP
PATH=${SET_PROGRAMS:+$SET_PROGRAMS:}$PATH

# parse_place OPTION VALUE
parse_place() {
	case $1 in
	--root) ROOT=${2:?} ;;
	*) die "unknown option: $1" ;;
	esac
}

# require_no_data NAME - die unless this append-only folder is missing, or is known to have no data
require_no_data() {
	local files
	[ -e "$1" ] || return 0
	files=$(find "./$1/" \( -name '*.rdb' -o -name '*.aof' \) ! -name 'temp-*' -size +0) || die "cannot list $PWD/$1"
	[ -z "$files" ] || die "$PWD/$1 has data, so it was not replaced"
}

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

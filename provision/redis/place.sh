#!/usr/bin/env bash
# The options that tell a script where Redis is. To be sourced; it also sources ../common/lib.sh.
#   --root FOLDER       the node is a folder, and all files belong to the current user
#   --data FOLDER       the data folder of an adopted Redis
#   --owner USER:GROUP  its account
#   --programs FOLDER   the folder with its programs
# shellcheck disable=SC2034  # the variables are for the scripts

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"

ROOT=
DATA=/var/lib/redis
OWNER=redis:redis

# parse_place OPTION VALUE
parse_place() {
	case $1 in
	--root) ROOT=${2:?} ;;
	--data) DATA=${2:?} ;;
	--owner) OWNER=${2:?} ;;
	--programs) PATH=${2:?}:$PATH ;;
	*) die "unknown option: $1" ;;
	esac
}

#!/usr/bin/env bash
# Prepare a machine for the guard: make its directory accessible, and install Python if it is
# missing or too old.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/python.sh"

STATE=$SET_STATE

main() {
	parse_role "$@"
	[ -z "$ROOT" ] || return 0
	# The guard does not run as root, and a script with a strict umask would make this directory
	# private.
	[ -n "$CHECK" ] || writing "$STATE" install -d -m 755 "$STATE"
	provide_python guard
}

if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main "$@"; fi

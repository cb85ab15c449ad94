#!/usr/bin/env bash
# Prepare a machine for the proxy: create its account, and install Python if it is missing or too old.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/python.sh"

main() {
	parse_role "$@"
	[ -z "$ROOT" ] || return 0
	provide_python proxy
	account "$SET_PROXY_ACCOUNT" /nonexistent
}

if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main "$@"; fi

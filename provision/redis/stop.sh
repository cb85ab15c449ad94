#!/usr/bin/env bash
# Stop processes of a node in this order. Redis saves its data first.
# usage: stop.sh --process NAME=UNIT,... [--root FOLDER --supervisor FILE --node NAME]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

main() {
	local process
	parse_role "$@"
	require_processes
	for process in "${PROCESSES[@]}"; do
		if due "$process"; then service_stop "$process"; fi
	done
}

main "$@"

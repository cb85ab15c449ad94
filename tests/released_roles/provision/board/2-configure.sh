#!/usr/bin/env bash
# The notices of the payload, then files and processes.
set -euo pipefail

# shellcheck source=provision/common/role.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

parse_role "$@"
if ! cmp -s "$PAYLOAD/notices" "$ROOT/srv/board/notices" && due notices; then
	mark_pending restart "${PROCESSES[0]}"
	cp "$PAYLOAD/notices" "$ROOT/srv/board/notices"
	report notices changed
fi
install_files
run_processes

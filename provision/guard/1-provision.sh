#!/usr/bin/env bash
# Install Python for the guard where it is missing.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

PYTHON=${PYTHON:-/usr/bin/python3}

# Debian's python3-minimal lacks parts of the standard library.
is_complete() { "$PYTHON" -ES -c 'import ctypes, mmap, pathlib, sys; sys.exit(sys.version_info < (3, 9))' 2>/dev/null; }

main() {
	parse_role "$@"
	if [ -n "$ROOT" ] || is_complete; then return; fi
	install_packages python3
	[ -n "$CHECK" ] || is_complete || die "the guard needs Python 3.9 or newer as $PYTHON"
}

main "$@"

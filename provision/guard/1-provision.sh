#!/usr/bin/env bash
# Prepare a machine for the guard: the way to its folder, and Python where it is missing.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

PYTHON=${PYTHON:-/usr/bin/python3}
STATE=/var/lib/redis-ha

# Debian's python3-minimal lacks parts of the standard library.
is_complete() { "$PYTHON" -ES -c 'import ctypes, mmap, pathlib, sys; sys.exit(sys.version_info < (3, 9))' 2>/dev/null; }

main() {
	parse_role "$@"
	[ -z "$ROOT" ] || return 0
	# The guard is not root. A script with a strict umask would make this folder private.
	[ -n "$CHECK" ] || writing "$STATE" install -d -m 755 "$STATE"
	if is_complete; then return; fi
	install_packages python3
	[ -n "$CHECK" ] || is_complete || die "the guard needs Python 3.9 or newer as $PYTHON"
}

main "$@"

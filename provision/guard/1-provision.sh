#!/usr/bin/env bash
# Prepare a machine for the guard: make its directory accessible, and install Python if it is
# missing or too old.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

STATE=$SET_STATE
PROGRAMS=/usr/bin
# Our programs look for python3 here first, so the system's own python3 can stay as it is.
LINKS=/usr/local/lib/redis-ha/bin
# The python3 of Enterprise Linux 8 is 3.6. This package stays supported as long as that system.
NEWER=python3.12

# Debian's python3-minimal lacks parts of the standard library.
has_python() {
	env PATH="$LINKS:$PROGRAMS" python3 -ES -c \
		'import ctypes, mmap, pathlib, sys; sys.exit(sys.version_info < (3, 9))' 2>/dev/null
}

install_python() {
	if [ "$(package_family)" != dnf ] || [ "$(rpm --eval '%{rhel}')" != 8 ]; then
		install_packages python3
		return
	fi
	install_packages "$NEWER"
	due python || return 0
	writing "$LINKS" install -d -m 755 "${LINKS%/*}" "$LINKS"
	writing "$LINKS/python3" ln -sf "$PROGRAMS/$NEWER" "$LINKS/python3"
	report python changed
}

main() {
	parse_role "$@"
	[ -z "$ROOT" ] || return 0
	# The guard does not run as root, and a script with a strict umask would make this directory
	# private.
	[ -n "$CHECK" ] || writing "$STATE" install -d -m 755 "$STATE"
	if has_python; then return; fi
	install_python
	[ -n "$CHECK" ] || has_python ||
		die "the guard needs Python 3.9 or newer; install one, and make $LINKS/python3 a link to it"
}

if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main "$@"; fi

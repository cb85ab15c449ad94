#!/usr/bin/env bash
# The Python of the guard and the proxy. To be sourced; needs lib.sh and packages.sh.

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

# provide_python SERVICE - install Python if it is missing or too old
provide_python() {
	if has_python; then return; fi
	install_python
	[ -n "$CHECK" ] || has_python ||
		die "the $1 needs Python 3.9 or newer; install one, and make $LINKS/python3 a link to it"
}

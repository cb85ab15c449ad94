#!/usr/bin/env bash
# Install Python with its module venv for the monitor. With --check, this fails if the system's is too old.
# usage: 1-provision.sh [--check]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/python.sh"

die_of_old_python() {
	die "the monitor needs Python $OLDEST_PYTHON or newer: install one beside the system's, or give the role to another node"
}

install_python() {
	if [ "$(package_family)" = dnf ]; then
		install_packages python3.12
	elif have python3 || { apt_offers python3 && ! apt_offers python3 "$OLDEST_PYTHON"; }; then
		die_of_old_python
	else
		install_packages python3 python3-venv
	fi
	# Without package lists, apt did not know the version
	[ -n "$CHECK" ] || monitor_python >/dev/null || die_of_old_python
}

main() {
	local python
	parse_role "$@"
	if ! python=$(monitor_python); then
		install_python
	elif "$python" -I -c 'import ensurepip' 2>/dev/null; then
		report packages ok
	else
		install_packages "${python##*/}-venv"
	fi
}

main "$@"

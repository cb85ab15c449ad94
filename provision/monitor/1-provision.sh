#!/usr/bin/env bash
# Install Python with its module venv for the monitor. With --check, this fails if the system's is too old.
# usage: 1-provision.sh [--check | --payload FOLDER]; see ../common/role.sh
#   --payload  also test that the machine can get all that 2-configure.sh installs: the folder has its
#              `tools` and `requirements.txt`
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/python.sh"

die_of_old_python() {
	die "the monitor needs Python $OLDEST_PYTHON or newer: install one beside the system's, or give the role to another node"
}

provide() {
	[ -z "$PAYLOAD" ] || require_packages "$@"
	install_packages "$@"
}

require_tools() {
	local tool
	for tool in $(<"$PAYLOAD/tools"); do
		have "$tool" || require_packages "$tool"
	done
}

# require_libraries - only pip knows all its settings, so this needs Python
require_libraries() {
	trial=$(mktemp -d)
	trap 'rm -rf "$trial"' EXIT
	quietly "$(monitor_python)" -I -m venv "$trial"
	get_libraries "$trial" download --dest "$trial"
}

install_python() {
	if [ "$(package_family)" = dnf ]; then
		provide python3.12
	elif have python3 || { apt_offers python3 && ! apt_offers python3 "$OLDEST_PYTHON"; }; then
		die_of_old_python
	else
		provide python3 python3-venv
	fi
	# Without package lists, apt did not know the version
	[ -n "$CHECK" ] || monitor_python >/dev/null || die_of_old_python
}

main() {
	local python
	parse_role "$@"
	[ -z "$CHECK" ] || PAYLOAD= # the test writes files
	[ -z "$PAYLOAD" ] || require_tools
	if ! python=$(monitor_python); then
		install_python
	elif "$python" -I -c 'import ensurepip' 2>/dev/null; then
		report packages ok
	else
		provide "${python##*/}-venv"
	fi
	[ -z "$PAYLOAD" ] || require_libraries
}

main "$@"

#!/usr/bin/env bash
# Install HAProxy. Its default service is not used: it may serve another purpose.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

OLDEST=2.6

# require_version VERSION TEXT - refuse an HAProxy that is too old for our configuration
require_version() {
	[[ $1 =~ ([0-9]+)\.([0-9]+) ]] || return 0
	((BASH_REMATCH[1] * 100 + BASH_REMATCH[2] < ${OLDEST%.*} * 100 + ${OLDEST#*.})) || return 0
	die "$2 HAProxy ${BASH_REMATCH[0]}, but the proxy needs $OLDEST or later: install a newer HAProxy, or run the proxy on a newer system"
}

check_installed() {
	! have haproxy || require_version "$(haproxy -v)" "this machine has"
}

# Without package lists, apt reports no version. The check after the installation covers that.
check_offered() {
	local family
	family=$(package_family)
	use_packages "$family"
	require_version "$("${family}_offer" haproxy)" "the repositories offer"
}

apt_offer() {
	LC_ALL=C apt-cache "${SOURCES[@]}" policy "$1" 2>/dev/null | awk '$1 == "Candidate:" { print $2 }'
}

packages() {
	if [ -n "$ROOT" ]; then
		report packages ok
	else
		have haproxy || [ -n "$CHECK" ] || check_offered
		install_idle haproxy.service haproxy
		check_installed
	fi
}

main() {
	parse_role "$@"
	# Debian does not have these folders in a user's PATH
	[ -z "$ROOT" ] || PATH=$PATH:/usr/local/sbin:/usr/sbin
	check_installed
	packages
	[ -z "$SET_INSTANCE" ] || account "$SET_PROXY_ACCOUNT" /nonexistent
}

main "$@"

#!/usr/bin/env bash
# Upgrade the packages of a Redis node, and restart processes that still run an old version.
# usage: upgrade.sh [packages|restart] [--check] --process NAME=UNIT,...; see ../common/role.sh
#   packages, restart  do only that part
#   --check  change nothing; print `package NAME FROM TO`, `held NAME FROM TO` and `restart PROCESS` lines
# The packages need the same version of each other, so a hold on one keeps back all.
# Processes restart in the order of the options: Redis first, then the Sentinels.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

STREAM=redis:7

package_names() {
	case $(package_family) in
	apt) if runs_valkey; then echo valkey-{tools,server,sentinel}; else echo redis-{tools,server,sentinel}; fi ;;
	dnf) if dnf_knows valkey; then echo valkey; else echo redis; fi ;;
	esac
}

# needs_stream NAMES - whether only the module stream has a supported Redis, as on Enterprise Linux 9 with Redis 6.2
needs_stream() {
	[ "$1" = redis ] && [[ $(dnf_versions redis) == 'redis '[1-6].* ]] && dnf_has_stream "$STREAM"
}

check() {
	local names held process
	names=$(package_names)
	# shellcheck disable=SC2086  # words
	held=$(held_packages $names | sed 's/^/held /')
	if [ -n "$held" ]; then
		echo "$held"
	elif needs_stream "$names"; then
		# dnf shows the versions of a stream only after it is enabled
		echo "package $(dnf_versions redis) $STREAM"
	else
		# shellcheck disable=SC2086  # words
		newer_packages $names | sed 's/^/package /'
	fi
	for process in "${PROCESSES[@]}"; do
		if service_outdated "$process"; then echo "restart $process"; fi
	done
}

upgrade() {
	local names held
	names=$(package_names)
	if needs_stream "$names"; then dnf_stream "$STREAM"; fi
	# shellcheck disable=SC2086  # words
	held=$(held_packages $names)
	# shellcheck disable=SC2086  # words
	[ -n "$held" ] || upgrade_packages $names
	vendor
}

restart_outdated() {
	local process
	finish_restarts
	# One after the other: a Sentinel needs its Redis when it starts
	for process in "${PROCESSES[@]}"; do refresh "$process"; done
}

# Keep the package's new configuration file for comparison; the current one stays in use.
vendor() {
	local result=ok process file new
	for process in "${PROCESSES[@]}"; do
		file=$SET_CONFIG/$process.conf
		for new in "$file.dpkg-dist" "$file.rpmnew"; do
			if [ -e "$new" ]; then
				mv -f "$new" "$file.vendor"
				result=changed
			fi
		done
	done
	report vendor "$result"
}

# refresh PROCESS - start it, or restart it if it runs an old version
refresh() {
	if service_outdated "$1"; then
		service_restart "$1"
	elif ! service_active "$1"; then
		service_start "$1"
	else
		report "$1" ok
		return
	fi
	report "$1" changed
}

main() {
	local part=both
	if [[ ${1-} == packages || ${1-} == restart ]]; then
		part=$1
		shift
	fi
	parse_role "$@"
	require_processes
	if [ -n "$CHECK" ]; then
		check
		return
	fi
	[ "$part" = restart ] || upgrade
	[ "$part" = packages ] || restart_outdated
}

main "$@"

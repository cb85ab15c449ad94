#!/usr/bin/env bash
# Install the configuration of the proxy, and run its service. See ../common/role.sh for the options.
# A configuration that HAProxy rejects is not installed; the running proxy keeps the old one.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

CONFIG=$SET_PROXY_CONFIG/haproxy.cfg
# The file of the running worker. The caller removes it once the new worker serves, or else puts it back.
FORMER=$CONFIG.former
STATUS=$SET_SCRIPTS/proxy-status.sh
# Debian does not have these folders in a user's PATH
PATH=$PATH:/usr/local/sbin:/usr/sbin

check_config() {
	! cmp -s "$FILES/files$CONFIG" "$ROOT$CONFIG" || return 0
	# HAProxy is not installed yet
	if [ -n "$CHECK" ] && ! have haproxy; then return; fi
	have haproxy || die "no haproxy on PATH"
	quietly haproxy -c -f "$FILES/files$CONFIG"
}

# host_of ADDRESS:PORT - print the address without the brackets of IPv6
host_of() { tr -d '[]' <<<"${1%:*}"; }

# check_ports - refuse a new port that another program uses, such as the application's own Redis.
# The proxy would keep restarting, and take that port as soon as the program restarts.
check_ports() {
	local place option host
	while read -r place option; do
		! grep -qsxF "    bind $place${option:+ $option}" "$ROOT$CONFIG" || continue
		host=$(host_of "$place")
		# The extra address may still belong to another machine
		[ "$option" != transparent ] || [[ $(ip route get "$host" 2>/dev/null) == local* ]] || continue
		if (: <>"/dev/tcp/$host/${place##*:}") 2>/dev/null; then
			die "another program listens on $place: stop it, or change \`proxy.port\` or \`proxy.status_port\`"
		fi
	done < <(sed -n 's/^ *bind \([^ ]*:[0-9]*\( transparent\)\?\)$/\1/p' "$FILES/files$CONFIG")
}

# runs_its_file - whether the active worker has read the installed configuration
runs_its_file() {
	local place state
	place=$(sed -n '/^frontend status/,$ s/^ *bind //p' "$ROOT$CONFIG")
	state=$(timeout 10 bash "$ROOT$STATUS" "$(host_of "$place")" "${place##*:}" "$ROOT$CONFIG" 2>/dev/null)
	[[ $state == 'file current'* ]]
}

# keep_former - hard-link the running file, so that it keeps its time and owner. If the worker runs
# an older file, the link from an interrupted run is still the right one.
keep_former() {
	if [ -n "$CHECK" ] || [ ! -e "$ROOT$CONFIG" ] || ! runs_its_file; then return; fi
	rm -f "$ROOT$FORMER"
	cmp -s "$FILES/files$CONFIG" "$ROOT$CONFIG" || writing "$ROOT$FORMER" ln "$ROOT$CONFIG" "$ROOT$FORMER"
}

# restore_former - after a failed start, the service manager retries with the former file
restore_former() { [ -n "$CHECK" ] || [ ! -e "$ROOT$FORMER" ] || mv -f "$ROOT$FORMER" "$ROOT$CONFIG"; }

# reload_older_worker - after an interrupted run, the file is in place and the old worker still serves
reload_older_worker() {
	if [ -n "$(pending proxy)" ] || ! service_active proxy || runs_its_file; then return; fi
	mark_pending reload proxy
	# If the clock was set back, the file would stay newer than each worker
	[ -n "$CHECK" ] || touch "$ROOT$CONFIG"
}

main() {
	umask 022
	parse_role "$@"
	require_files
	require_processes
	check_config
	check_ports
	keep_former
	trap restore_former EXIT
	install_files
	reload_older_worker
	run_processes
	trap - EXIT
}

main "$@"

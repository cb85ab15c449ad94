#!/usr/bin/env bash
# Install the program and the configuration of the proxy, and run its service. See ../common/role.sh for the options.
# Files with which it could not start are not installed; the running proxy keeps the old ones.
# On a local node, $NODE_PYTHON is the interpreter.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/python.sh"

CONFIG=$SET_PROXY_CONFIG/proxy.json
# The file that the proxy has loaded. The caller removes it once the new one works, or else puts it back.
FORMER=$CONFIG.former
PROGRAM=$SET_SCRIPTS/proxy/redis-proxy
STATUS=$SET_SCRIPTS/proxy-status.sh
PYTHON=(env "PATH=$LINKS:$PROGRAMS" python3)

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/haproxy.sh"

# check_files - have the new program read the new configuration. A dry run may lack Python, and the CA.
check_files() {
	local output
	[ -z "$CHECK" ] || return 0
	output=$("${PYTHON[@]}" -BES "$FILES/files$PROGRAM" "$FILES/files$CONFIG" check 2>&1) ||
		die "the proxy's new files were not installed: ${output##*$'\n'}"
}

# compile_program - the proxy may not write beside its modules, and clients would wait while it compiles them at each start
compile_program() {
	[ -n "$CHECK" ] || [ -z "$(pending proxy)" ] || quietly "${PYTHON[@]}" -ES "$ROOT$PROGRAM" "$ROOT$CONFIG" check
}

# values KEY FILE - print the values of a key, separated by spaces
values() { sed -n "s/^  \"$1\": //p" "$2" | tr -d '][",'; }

# places FILE - print ADDRESS PORT for each socket on which the proxy listens; the first is that of its status
places() {
	local address addresses
	[ -e "$1" ] || return 0
	read -ra addresses <<<"$(values addresses "$1")"
	echo "${addresses[0]} $(values status_port "$1")"
	for address in "${addresses[@]}"; do echo "$address $(values port "$1")"; done
}

# check_ports - refuse a new port that another program uses, such as the application's own Redis.
# The proxy would keep restarting, and take that port as soon as the program restarts.
check_ports() {
	local address port own
	own=$(places "$ROOT$CONFIG" && places "$ROOT$FORMER" && haproxy_places)
	while read -r address port; do
		! grep -qxF "$address $port" <<<"$own" || continue
		# The extra address may still belong to another machine
		[[ $address == 127.* || $(ip route get "$address" 2>/dev/null) == local* ]] || continue
		if (: <>"/dev/tcp/$address/$port") 2>/dev/null; then
			[[ $address != *:* ]] || address=[$address]
			die "another program listens on $address:$port: stop it, or change \`proxy.port\` or \`proxy.status_port\`"
		fi
	done < <(places "$FILES/files$CONFIG")
}

# state_of FILE - print the digest of a configuration, and the state of the proxy on its status port
state_of() {
	local address port
	[ -e "$1" ] || return 1
	read -r address port <<<"$(places "$1")"
	timeout 10 bash "$FILES/files$STATUS" "$address" "$port" "$1" 2>/dev/null
}

# runs_its_file - whether the proxy has loaded the installed configuration
runs_its_file() {
	local state
	state=$(state_of "$ROOT$CONFIG") && [[ $state == *\""${state%%$'\n'*}"\"* ]]
}

# keep_former - hard-link the loaded file, so that it keeps its owner. If the proxy runs with an
# older file, the link from an interrupted run is still the right one.
keep_former() {
	if [ -n "$CHECK" ] || ! runs_its_file; then return; fi
	rm -f "$ROOT$FORMER"
	cmp -s "$FILES/files$CONFIG" "$ROOT$CONFIG" || writing "$ROOT$FORMER" ln "$ROOT$CONFIG" "$ROOT$FORMER"
}

# restore_former - after a failed start, the service manager retries with the former file
restore_former() { [ -n "$CHECK" ] || [ ! -e "$ROOT$FORMER" ] || mv -f "$ROOT$FORMER" "$ROOT$CONFIG"; }

# reload_if_behind - after an interrupted run, the file is in place and the proxy has not loaded it
reload_if_behind() {
	if [ -n "$(pending proxy)" ] || ! service_active proxy || runs_its_file; then return; fi
	mark_pending reload proxy
}

main() {
	umask 022
	parse_role "$@"
	require_files
	require_processes
	[ -z "$ROOT" ] || PYTHON=("${NODE_PYTHON:-python3}")
	check_files
	check_ports
	if runs_haproxy; then
		replace_haproxy
		return
	fi
	keep_former
	trap restore_former EXIT
	install_files
	compile_program
	reload_if_behind
	run_processes
	trap - EXIT
	remove_haproxy_files
}

main "$@"

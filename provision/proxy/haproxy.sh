#!/usr/bin/env bash
# Replace the HAProxy that releases up to 0.11.0 ran as this service. To be sourced by 2-configure.sh.
# shellcheck disable=SC2153  # its variables

HAPROXY_CONFIG=$SET_PROXY_CONFIG/haproxy.cfg
# Holds the files that HAProxy needs back if the new proxy does not start
KEPT=$SET_PROXY_CONFIG/haproxy
REPLACED=("$UNIT_FOLDER/$SET_PREFIX-proxy.service" "$STATUS")
TRIAL_S=20

# haproxy_places - as `places`
haproxy_places() {
	[ ! -e "$ROOT$HAPROXY_CONFIG" ] ||
		sed -En 's/^ *bind \[?([^] ]*)\]?:([0-9]+)( transparent)?$/\1 \2/p' "$ROOT$HAPROXY_CONFIG"
}

# runs_haproxy - also true if an interrupted run was about to replace it
runs_haproxy() {
	[ -z "$CHECK" ] && [ -e "$ROOT$HAPROXY_CONFIG" ] || return 1
	[ -d "$ROOT$KEPT" ] || grep -qsx haproxy "/proc/$(main_pid)/comm"
}

main_pid() {
	if [ -n "$ROOT" ]; then
		supervisor_control status "$NODE:proxy" | sed -En 's/.* pid ([0-9]+).*/\1/p'
	else
		systemctl show --property=MainPID --value "$SET_PREFIX-proxy.service"
	fi
}

# has_master CONFIG - the entries of the Sentinels have that key too, but with a port
has_master() { [[ $(state_of "$1") =~ \"master\":\ *\"[^\":]+\" ]]; }

# try_beside - run the new proxy on another loopback address until it has found the master
try_beside() {
	local config=$FILES/trial.json log=$FILES/trial.log address pid status=0
	read -r address _ <<<"$(values addresses "$FILES/files$CONFIG")"
	(umask 077 && sed "s/^  \"addresses\": .*/  \"addresses\": [\"127.255.${address#*.*.}\"],/" "$FILES/files$CONFIG" >"$config")
	timeout $((2 * TRIAL_S)) "${PYTHON[@]}" -BES "$FILES/files$PROGRAM" "$config" >"$log" 2>&1 </dev/null &
	pid=$!
	within "$TRIAL_S" has_ended_or_master "$pid" "$config" && has_master "$config" || status=1
	kill "$pid" 2>/dev/null || true
	wait "$pid" || true
	[ "$status" = 0 ] || die "HAProxy serves on, because the new proxy has found no master in a trial; its log says: $(reason_in "$log")"
}

# reason_in LOG - print the last error, or else the last result of a check
reason_in() { { grep -v ' stopping$' "$1" && grep -E ' fails: |^cannot start' "$1"; } | tail -n 1; }

has_ended_or_master() { ! kill -0 "$1" 2>/dev/null || has_master "$2"; }

# keep_files - an interrupted run may have saved them already, and replaced them
keep_files() {
	[ ! -d "$KEPT" ] || return 0
	writing "$KEPT" mkdir -p "$KEPT.new"
	writing "$KEPT" cp -p "${REPLACED[@]}" "$KEPT.new"
	writing "$KEPT" mv -T "$KEPT.new" "$KEPT"
}

restore_haproxy() {
	local file
	for file in "${REPLACED[@]}"; do writing "$file" cp -p "$KEPT/${file##*/}" "$file"; done
	quietly systemctl daemon-reload
	service_restart proxy
	clear_pending proxy
	rm -rf "$CONFIG" "$KEPT"
}

# replace_haproxy - a local node only gets the files: `up` then restarts it with its new command line
replace_haproxy() {
	local output
	try_beside
	[ -n "$ROOT" ] || keep_files
	install_files
	compile_program
	if [ -n "$ROOT" ]; then
		clear_pending proxy
		return
	fi
	finish_restarts
	if output=$(service_restart proxy 2>&1) && within "$TRIAL_S" has_master "$CONFIG"; then
		clear_pending proxy
		report proxy changed
		remove_haproxy_files
		return
	fi
	restore_haproxy
	[ -z "$output" ] || echo "$output" >&2
	die "HAProxy serves on, because the new proxy does not work as the service $SET_PREFIX-proxy; check its journal, and its drop-ins"
}

# remove_haproxy_files - they contain passwords. The package stays: other services may use it.
remove_haproxy_files() {
	[ -e "$ROOT$HAPROXY_CONFIG" ] && due "${HAPROXY_CONFIG##*/}" || return 0
	rm -rf "$ROOT$KEPT"{,.new} "$ROOT$HAPROXY_CONFIG"{.former,}
	report "${HAPROXY_CONFIG##*/}" changed
}

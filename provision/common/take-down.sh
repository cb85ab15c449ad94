#!/usr/bin/env bash
# Stop the processes of an existing machine, and disable them so that they stay down after a reboot.
# usage: take-down.sh stop|purge|purge-data [--name NAME]... --process NAME=UNIT,...; see role.sh for --process
#   purge        also move the data aside, and restore the distribution's configuration
#   purge-data   the same, but delete the data, including any that were moved aside before
#   --name NAME  a name or a pattern for our entries of the data folder; others may belong to another instance
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/role.sh"

DATA=$SET_DATA
NAMES=()

# stop_all - begin with the processes that do not run: systemd keeps restarting a Redis that fails,
# and each attempt starts its guard again.
stop_all() {
	local process inactive=() active=()
	for process in "${PROCESSES[@]}"; do
		if service_active "$process"; then active+=("$process"); else inactive+=("$process"); fi
	done
	for process in "${inactive[@]}" "${active[@]}"; do
		# A service that was never installed has no unit
		if service_active "$process" || service_enabled "$process"; then
			due "$process" || continue
			service_disable "$process"
			report "$process" changed
		elif [ -z "$CHECK" ]; then
			# A Redis that is still loading or saving its data is not active
			service_stop "$process"
		fi
	done
}

# own_data - print our Redis's entries. On a node without our Redis, files with those names belong
# to another one.
own_data() { [[ " ${PROCESSES[*]} " != *' redis '* ]] || entries_named "$ROOT$DATA" "${NAMES[@]}"; }

# move_data - add the date to the names of our data, and print a note for each
move_data() {
	local date names name path
	date=$(date +%F-%H%M%S)
	mapfile -t names < <(own_data)
	for name in "${names[@]}"; do
		[[ $name != *.replaced-* ]] || continue
		path=$ROOT$DATA/$name
		writing "$path" mv -T "$path" "$path.replaced-$date"
		echo "note its data are in $path.replaced-$date"
	done
}

delete_data() {
	local names name others
	[ -d "$ROOT$DATA" ] || return 0
	mapfile -t names < <(own_data)
	names+=("${NAMES[@]}")
	mapfile -t names < <(own_data && entries_named "$ROOT$DATA" "${names[@]/%/.replaced-*}")
	for name in "${names[@]}"; do writing "$ROOT$DATA/$name" rm -rf "${ROOT}${DATA:?}/$name"; done
	others=$(find "$ROOT$DATA/" -mindepth 1 -maxdepth 1 ! -name lost+found -printf '%f\n' | sort | paste -sd ' ')
	[ -z "$others" ] || echo "note $DATA keeps what may belong to another Redis: $others"
}

# own_configs - print the configuration files that we have installed
own_configs() {
	local file configs
	configs=$(server_configs) || exit
	[ ! -e "$ROOT$SET_GUARD_CONFIG" ] || echo "$SET_GUARD_CONFIG"
	while read -r file && [ -n "$file" ]; do
		# Ours have stopped, so this is another Sentinel with a copy of our file
		if [[ $file =~ -([0-9]+)\.conf$ ]] && systemd_active "$SET_PREFIX-sentinel@${BASH_REMATCH[1]}.service"; then continue; fi
		if [ -e "$file.vendor" ] || grep -q '^# Managed by redis-ha' "$file"; then echo "${file#"$ROOT"}"; fi
	done <<<"$configs"
}

# remove_files - save a copy of the configuration, then remove it with its passwords and all that
# refers to it
remove_files() {
	local configs files=() file
	configs=$(own_configs)
	[ -z "$configs" ] || mapfile -t files <<<"$configs"
	[ ${#files[@]} -eq 0 ] || bash "${BASH_SOURCE[0]%/*}/replaced.sh" --root "$ROOT/" "${files[@]}" >/dev/null
	for file in "${files[@]}"; do
		rm -f "$ROOT$file"
		[ ! -e "$ROOT$file.vendor" ] || mv "$ROOT$file.vendor" "$ROOT$file"
	done
	rm -rf "$ROOT$SET_PROXY_CONFIG" "$ROOT$UNIT_FOLDER/$SET_PREFIX"-{guard,proxy}.service
	if [ -n "$SET_INSTANCE" ]; then
		rm -f "$ROOT$UNIT_FOLDER/$SET_PREFIX"-{server,sentinel,sentinel@,proxy}.service{,.d/"$SET_DROP_IN",.d/20-scripts.conf}
	else
		rm -rf "$ROOT/etc/redis-commander"
		find "$ROOT$UNIT_FOLDER" -path '*redis*.service.d/*-redis-ha*.conf' -delete
		# These copies of Valkey's units would hide those of a Redis that is installed later
		if have apt-get && runs_valkey; then rm -f "$ROOT$UNIT_FOLDER"/redis-{server,sentinel,sentinel@}.service; fi
	fi
	empty_folder "$SET_STATE" replaced
	# An administrator may have made the link to Python in bin
	empty_folder "$SET_SCRIPTS" bin
	quietly systemctl daemon-reload
}

# empty_folder FOLDER NAME - remove all its entries but one
empty_folder() { [ ! -d "$ROOT$1" ] || find "$ROOT$1" -mindepth 1 -maxdepth 1 ! -name "$2" -exec rm -rf {} +; }

main() {
	local word=${1-}
	[ $# -eq 0 ] || shift
	while [ "${1-}" = --name ]; do
		NAMES+=("${2:?}")
		shift 2
	done
	parse_role "$@"
	require_processes
	[[ $word =~ ^(stop|purge|purge-data)$ ]] || die "the first argument must be stop, purge or purge-data"
	stop_all
	[ "$word" != stop ] && due "$word" || return 0
	if [ "$word" = purge ]; then move_data; else delete_data; fi
	remove_files
	bash "${BASH_SOURCE[0]%/*}/remove-monitor.sh" ${ROOT:+--root "$ROOT"}
}

main "$@"

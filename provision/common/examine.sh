#!/usr/bin/env bash
# Find out whether an existing machine can take a Redis. It changes nothing.
# usage: examine.sh --ports PORT,... --units UNIT,...
# Prints a line for each fact:
#   clock SECONDS              the time of this machine (epoch)
#   unwritable FOLDER REASON   a file system is full or read-only
#   server UNIT PROGRAM PLACE  a Redis or Sentinel of another tool has one of the ports or units
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

PORTS=
UNITS=
PROC=${PROC:-/proc}
# This tool installs this file with each Redis, and info-period.sh beside it with each Sentinel.
OURS=${OURS:-/usr/local/lib/redis-ha/mend-aof.sh}
FOLDERS=(/etc /var/lib)
# Less is too little for packages and a configuration
FREE_KIB=51200

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--ports) PORTS=,${2:?}, ;;
		--units) UNITS=,${2:?}, ;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
	[ -n "$PORTS" ] && [ -n "$UNITS" ] || die "--ports and --units are needed"
}

unwritable() {
	local folder probe output
	for folder in "${FOLDERS[@]}"; do
		if ! output=$(LC_ALL=C mktemp "$folder/.redis-ha.XXXXXX" 2>&1); then
			echo "unwritable $folder ${output##*: }"
			continue
		fi
		probe=$output
		rm -f "$probe"
		if [ "$(df --output=avail -k "$folder" | tail -n 1)" -lt "$FREE_KIB" ]; then
			echo "unwritable $folder less than $((FREE_KIB / 1024)) MiB are free"
		fi
	done
}

# The command line of a server may have a password: only the program and its address are printed.
servers() {
	local folder name unit words place
	for folder in "$PROC"/[0-9]*; do
		read -r name 2>/dev/null <"$folder/comm" || continue
		case $name in redis-server | redis-sentinel | valkey-server | valkey-sentinel) ;; *) continue ;; esac
		unit=$(sed -n '$s|.*/||p' "$folder/cgroup" 2>/dev/null) || continue
		read -ra words < <(tr '\0' ' ' <"$folder/cmdline") || true
		place=
		[[ ${words[1]-} =~ ^[^=]*:[0-9]+$ ]] && place=${words[1]}
		if [[ $UNITS == *",$unit,"* || $PORTS == *",${place##*:},"* ]]; then
			echo "server ${unit:--} $name ${place:--}"
		fi
	done
}

main() {
	parse "$@"
	echo "clock $(date +%s)"
	unwritable
	[ -e "$OURS" ] || [ -e "${OURS%/*}/info-period.sh" ] || servers
}

main "$@"

#!/usr/bin/env bash
# Check that Redis's data directory is on the disk that the machine has configured for it. Mounts nothing.
# usage: data-disk.sh require DIR GUARD    fail if a disk is missing; runs before each start
#        data-disk.sh report DIR UNIT...   print `unmounted MOUNTPOINT`, `hidden DIR`, or nothing
# With RequiresMountsFor=, systemd would give up once the device has timed out. It repeats a refused start for ever.
set -uo pipefail

PROC=${PROC:-/proc}
UNIT_FOLDER=${UNIT_FOLDER:-/etc/systemd/system}

# For each bind mount from another disk, its source
declare -A SOURCES=()
MOUNTS=()

# unit_value FILE KEY - print a setting, with spaces escaped as findmnt does
unit_value() { sed -n "s/^$2 *= *//p" "$1" 2>/dev/null | tail -n 1 | sed 's/ *$//; s/ /\\x20/g'; }

# configured_mounts - print `TARGET SOURCE OPTIONS` for fstab, and for the enabled mount and automount units
configured_mounts() {
	local unit mount
	findmnt --fstab --raw --noheadings --output TARGET,SOURCE,OPTIONS
	for unit in "$UNIT_FOLDER"/*.{wants,requires}/*.{mount,automount}; do
		# A machine may have dozens of snaps
		[[ -e $unit && $unit != */snap-* ]] || continue
		mount=$(realpath "$unit")
		mount=${mount%.*}.mount
		echo "$(unit_value "$unit" Where) $(unit_value "$mount" What) $(unit_value "$mount" Options)"
	done
}

# real_path PATH - an unrelated network mount that hangs must not delay Redis for long
real_path() { timeout -s KILL 3 realpath -m "$1" || realpath -ms "$1"; }

# add_mounts DIR - add to MOUNTS the configured mount points that DIR needs, except for the root
add_mounts() {
	local real target source options count
	real=$(realpath -m "$1")
	while read -r target source options; do
		[[ $target == /?* ]] || continue
		printf -v target %b "$target"
		printf -v source %b "$source"
		target=$(real_path "$target")
		[[ ($1/ == "$target"/* || $real/ == "$target"/*) && " ${MOUNTS[*]} " != *" $target "* ]] || continue
		MOUNTS=("$target" "${MOUNTS[@]}")
		[[ ,$options, =~ ,r?bind, ]] || continue
		count=${#MOUNTS[@]}
		add_mounts "$source"
		[ ${#MOUNTS[@]} -eq "$count" ] || SOURCES[$target]=$source
	done < <(configured_mounts | tac) # the last line first, because each one goes to the front
}

# is_mounted MOUNTPOINT - the first test also triggers an automount. It is not enough: in the sandbox of
# a unit, each writable folder is a mount point.
is_mounted() {
	local source=$PROC/1/root${SOURCES[$1]-$1}
	mountpoint -q "$1/" && findmnt --task 1 --types noautofs --mountpoint "$1" >/dev/null || return
	# A bind mount that was made before its disk still shows the folder below that disk
	[[ ! -d $source || $source -ef $PROC/1/root$1 ]]
}

# process_of UNIT... - print the folder of the main process, for a unit with these possible names
process_of() { echo "$PROC/$(systemctl show --property=MainPID --value "$@" | sort -n | tail -n 1)"; }

# require DIR GUARD
require() {
	local target real sandbox on_machine
	[ ${#MOUNTS[@]} -gt 0 ] || return 0
	for target in "${MOUNTS[@]}"; do
		is_mounted "$target" && continue
		echo "Redis must not start: the data disk is not mounted at $target"
		return 1
	done
	# In a container, a later mount does not reach the sandbox of a running guard, nor that of this script
	real=$(realpath -m "$1")
	sandbox=$(process_of "$2")/root
	on_machine=$PROC/1/root$real
	if [[ -d $sandbox && -d $on_machine && ! $sandbox$real -ef $on_machine ]]; then
		systemctl try-restart --no-block "$2" || true
	fi
}

# report DIR UNIT...
report() {
	local target cwd
	for target in "${MOUNTS[@]}"; do
		is_mounted "$target" && continue
		echo "unmounted $target"
		return
	done
	# The working directory of Redis has the same path, but is another directory
	cwd=$(process_of "${@:2}")/cwd
	if [[ $(readlink "$cwd") == "$(realpath -m "$1")" && ! $cwd -ef $1 && -d $cwd ]]; then echo "hidden $1"; fi
}

main() {
	add_mounts "${2:?usage: data-disk.sh require|report DIR UNIT...}"
	case $1 in
	require) require "${@:2}" ;;
	report) report "${@:2}" ;;
	esac
}

main "$@" </dev/null

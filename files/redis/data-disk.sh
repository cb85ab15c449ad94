#!/usr/bin/env bash
# Check that Redis's data directory is on the disk that the machine has configured for it. Mounts nothing.
# usage: data-disk.sh require DIR GUARD    fail if a disk is missing; runs before each start
#        data-disk.sh report DIR UNIT...   print `unmounted MOUNTPOINT`, `hidden DIR`, or nothing
# With RequiresMountsFor=, systemd would give up once the device has timed out. It repeats a refused start for ever.
set -uo pipefail

PROC=${PROC:-/proc}
UNIT_FOLDER=${UNIT_FOLDER:-/etc/systemd/system}

# configured_mounts - print the mount points of fstab and of the enabled mount units
configured_mounts() {
	findmnt --fstab --list --noheadings --output TARGET
	sed -sn 's/^Where *= *//p' "$UNIT_FOLDER"/*.{wants,requires}/*.mount 2>/dev/null
}

# mounts_of DIR - print the configured mount points at or above DIR, except for the root
mounts_of() {
	local target real
	real=$(realpath -m "$1")
	while read -r target; do
		target=${target%/}
		if [[ -n $target && ($1/ == "$target"/* || $real/ == "$target"/*) ]]; then echo "$target"; fi
	done < <(configured_mounts)
}

# is_mounted MOUNTPOINT - the first test also triggers an automount. It is not enough: in the sandbox of
# a unit, each writable folder is a mount point.
is_mounted() { mountpoint -q "$1/" && findmnt --task 1 --mountpoint "$(realpath -m "$1")" >/dev/null; }

# process_of UNIT... - print the folder of the main process, for a unit with these possible names
process_of() { echo "$PROC/$(systemctl show --property=MainPID --value "$@" | sort -n | tail -n 1)"; }

# require DIR GUARD
require() {
	local target real in_sandbox on_machine
	[ ${#MOUNTS[@]} -gt 0 ] || return 0
	for target in "${MOUNTS[@]}"; do
		is_mounted "$target" && continue
		echo "Redis must not start: the data disk is not mounted at $target"
		return 1
	done
	# In a container, a later mount does not reach the sandbox of a running guard, nor that of this script
	real=$(realpath -m "$1")
	in_sandbox=$(process_of "$2")/root$real
	on_machine=$PROC/1/root$real
	if [[ -d $in_sandbox && -d $on_machine && ! $in_sandbox -ef $on_machine ]]; then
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
	mapfile -t MOUNTS < <(mounts_of "${2:?usage: data-disk.sh require|report DIR UNIT...}")
	case $1 in
	require) require "${@:2}" ;;
	report) report "${@:2}" ;;
	esac
}

main "$@" </dev/null

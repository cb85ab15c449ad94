#!/usr/bin/env bash
# Fill the disk of a running Redis, and undo it, without a restart.
# usage: disk.sh mount|fill|empty|unmount|look
#   mount    mount a small file system on the append-only folder, visible to Redis only
#   fill     fill it completely
#   empty    free the space again
#   look     report `changed` if it is mounted, and change nothing
#   unmount  copy the files that Redis has written to the real folder, and unmount the file system
# Redis has to rewrite its append-only file (BGREWRITEAOF) after `mount` and after `unmount`: only
# then does it open a new file in the directory.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/layout.sh"

SOURCE=redis-ha-drill
FOLDER=$SET_DATA/appendonlydir
SIZE=16m
# Tests replace this path
PROC=/proc

# redis_pid - print the process ID, 0 if Redis is not running
# Debian has the first name only while its unit is enabled.
redis_pid() {
	local units
	IFS=, read -ra units <<<"$SET_REDIS_UNITS"
	systemctl show --property=MainPID --value "${units[@]}" | sort -n | tail -n 1
}

# mounted PID
mounted() {
	grep -q " - tmpfs $SOURCE " "$PROC/$1/mountinfo" 2>/dev/null
}

# redis_folder PID - print the path of the folder in the mount namespace of Redis
redis_folder() {
	printf '%s/%s/root%s' "$PROC" "$1" "$FOLDER"
}

mount_over() {
	local pid options="size=$SIZE,mode=750,uid=$SET_ACCOUNT,gid=$SET_GROUP"
	pid=$(redis_pid)
	[ "$pid" != 0 ] || die "Redis is not running"
	[ -d "$(redis_folder "$pid")" ] || die "$FOLDER is missing or not accessible: this needs Redis 7 or newer, and root with CAP_SYS_PTRACE"
	if mounted "$pid"; then
		report disk ok
		return
	fi
	quietly mount --namespace "$pid" -t tmpfs -o "$options" "$SOURCE" "$FOLDER"
	report disk changed
}

fill() {
	local pid
	pid=$(redis_pid)
	mounted "$pid" || die "no file system is mounted for this drill"
	# dd fails when the disk is full
	dd if=/dev/zero of="$(redis_folder "$pid")/ballast" bs=4k 2>/dev/null || true
	report_fault_time
	report disk changed
}

look() {
	if mounted "$(redis_pid)"; then report disk changed; else report disk ok; fi
}

# writes_unmounted PID - whether Redis still writes to the unmounted file system
writes_unmounted() {
	[ -n "$(find "$PROC/$1/fd" -lname '/appendonly.*' 2>/dev/null)" ]
}

# The file system disappears with the Redis process.
empty() {
	local pid
	pid=$(redis_pid)
	if ! mounted "$pid"; then
		report disk ok
		return
	fi
	rm -f "$(redis_folder "$pid")/ballast"
	report disk changed
}

unmount() {
	local pid
	pid=$(redis_pid)
	if mounted "$pid"; then
		copy_back "$(redis_folder "$pid")"
		quietly umount --lazy --namespace "$pid" "$FOLDER"
		report disk changed
	elif writes_unmounted "$pid"; then
		# Redis has not rewritten its file yet
		report disk changed
	else
		report disk ok
	fi
}

# copy_back FOLDER - copy the manifest last, because it lists the other files
copy_back() {
	find "$1" -maxdepth 1 -name '*.aof' -exec cp -a {} "$FOLDER" \;
	find "$1" -maxdepth 1 -name '*.manifest' -exec cp -a {} "$FOLDER" \;
}

main() {
	case ${1-} in
	mount) mount_over ;;
	fill | empty | unmount | look) "$1" ;;
	*) die "the argument must be mount, fill, empty, unmount or look" ;;
	esac
}

main "$@"

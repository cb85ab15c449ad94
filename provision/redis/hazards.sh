#!/usr/bin/env bash
# Report what threatens the folders of a machine's Redis. Changes nothing.
# usage: hazards.sh REDIS GUARD USER:GROUP DATA [FOLDER...]
#   REDIS, GUARD     their units; the other arguments are the guard's account and its folders
# Prints a line for each fact:
#   moved FOLDER     Redis runs in this folder, and DATA no longer exists
#   denied FOLDER    the guard's account cannot write this folder
#   sandbox FOLDER   it could, but not in the sandbox of the running guard
set -uo pipefail

ROOT=${HAZARDS_ROOT-}

# is_unwritable FOLDER - false for one that is missing or cannot be examined
is_unwritable() {
	local as_guard=(setpriv --reuid="${OWNER%:*}" --regid="${OWNER#*:}" --init-groups)
	[ -n "$("${as_guard[@]}" find "$1" -maxdepth 0 ! -writable 2>/dev/null)" ]
}

main_pid() { systemctl show --property=MainPID --value "$1"; }

# moved REDIS DATA - the folder was renamed, or the link to it was deleted
moved() {
	local folder
	[[ ! -e $2 && ! -L $2 ]] || return 0
	folder=$(readlink "$ROOT/proc/$(main_pid "$1")/cwd")
	if [[ -d $folder && $folder != / ]]; then echo "moved $folder"; fi
}

main() {
	local pid folder real
	OWNER=${3:?usage: hazards.sh REDIS GUARD USER:GROUP DATA [FOLDER...]}
	moved "$1" "$4"
	pid=$(main_pid "$2")
	[ "${pid:-0}" -gt 0 ] || return 0
	# The guard of 0.2 is a shell script, which needs none of these folders
	if grep -qsF /guard.sh "$ROOT/proc/$pid/cmdline"; then return 0; fi
	# Only the first folder is reported, because the others may have the same cause
	for folder in "${@:4}"; do
		real=$(realpath -m "$folder") # an absolute link would lead out of the sandbox
		is_unwritable "$ROOT/proc/$pid/root$real" || continue
		if is_unwritable "$real"; then echo "denied $folder"; else echo "sandbox $folder"; fi
		return
	done
}

main "$@" </dev/null

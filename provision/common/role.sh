#!/usr/bin/env bash
# Functions for the scripts of all roles: parse options, install files, run processes. To be sourced;
# it also sources lib.sh, layout.sh, packages.sh, product.sh and services.sh.
#   --files FOLDER           the role's files, below FOLDER/files as below /, and FOLDER/files.list with
#                            a line for each: PATH MODE OWNER GROUP THEN PROCESSES. THEN is nothing,
#                            reload or restart, or keep for a file that stays as it is;
#                            PROCESSES are separated by commas, - for none.
#   --payload FOLDER         other files for the script
#   --process NAME=UNIT,...  a process, and the possible names of its systemd unit
#   --reload NAME=SIGNAL     the signal that reloads a process under supervisord; the default is HUP
#   --check                  change nothing: a step that would change something is reported as due
#   --root FOLDER --supervisor FILE --node NAME
#                            the node is a folder, and supervisord with this configuration runs its
#                            processes
# If a file is unchanged, it is not written, and no process restarts for it.

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/layout.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/packages.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/product.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/services.sh"

ROOT=
FILES=
PAYLOAD=
PROCESSES=()
# The pending action (restart or reload) of each process whose files have changed
declare -gA PENDING=()
# Pending actions are saved here, below ROOT, so that the next run can resume an interrupted one.
DUE=$SET_STATE/due
UNIT_FOLDER=/etc/systemd/system

# shellcheck disable=SC2034  # PAYLOAD is for the scripts of roles, others for services.sh
parse_role() {
	while [ $# -gt 0 ]; do
		case $1 in
		--files) FILES=${2:?} ;;
		--payload) PAYLOAD=${2:?} ;;
		--process) add_process "${2:?}" ;;
		--reload) add_signal "${2:?}" ;;
		--root) ROOT=${2:?} ;;
		--supervisor) SUPERVISOR=${2:?} ;;
		--node) NODE=${2:?} ;;
		--check)
			CHECK=yes
			shift
			continue
			;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
	[ -z "$FILES" ] || [ -r "$FILES/files.list" ] || die "--files: no list of files in $FILES"
}

# add_process NAME=UNIT,...
add_process() {
	add_units "$1"
	PROCESSES+=("${1%%=*}")
}

# add_units NAME=UNIT,... - for a process of another role
# shellcheck disable=SC2034  # UNITS is for services.sh
add_units() {
	[[ $1 == ?*=?* ]] || die "--process: not NAME=UNIT: $1"
	UNITS[${1%%=*}]=${1#*=}
}

# add_signal NAME=SIGNAL
# shellcheck disable=SC2034  # SIGNALS is for services.sh
add_signal() {
	[[ $1 == ?*=?* ]] || die "--reload: not NAME=SIGNAL: $1"
	SIGNALS[${1%%=*}]=${1#*=}
}

# server_configs [TEST of find]... - print the existing files with the names that our Redis and Sentinels use. Other instances may have
# theirs in the same folder.
# shellcheck disable=SC2120  # the tests are optional
server_configs() {
	[ ! -d "$ROOT$SET_CONFIG" ] ||
		find "$ROOT$SET_CONFIG/" -maxdepth 1 -type f -regextype egrep -regex '.*/(redis|sentinel(-[0-9]+)?)\.conf' "$@"
}

require_processes() { [ ${#PROCESSES[@]} -gt 0 ] || die "--process is needed"; }
require_files() { [ -n "$FILES" ] || die "--files is needed"; }

# save_pending NAME ACTION - record an action before the change, in case this run is interrupted
save_pending() {
	writing "$ROOT$DUE/$1" write_line "$ROOT$DUE/$1" "$2"
}

# write_line FILE TEXT - write it atomically: if the disk is full, the old file stays
write_line() { mkdir -p "${1%/*}" && printf '%s\n' "$2" >"$1.new" && mv -f "$1.new" "$1"; }

# pending NAME - print the pending action of this run, or of an interrupted one
pending() {
	local action=${PENDING[$1]-}
	[ -n "$action" ] || IFS= read -r action 2>/dev/null <"$ROOT$DUE/$1" || true
	echo "$action"
}

clear_pending() { rm -f "$ROOT$DUE/$1"; }

# account NAME HOME - create a system account without login; a node in a folder needs none
account() {
	[ -z "$ROOT" ] || return 0
	if getent passwd "$1" >/dev/null; then
		report account ok
		return
	fi
	due account || return 0
	quietly useradd --system --user-group --home-dir "$2" --no-create-home \
		--shell /usr/sbin/nologin "$1"
	report account changed
}

# make_folder PATH MODE OWNER GROUP - create it; in a node's folder it belongs to the current user
make_folder() {
	writing "$ROOT$1" mkdir -p "$ROOT$1"
	[ -n "$ROOT" ] || writing "$1" chown "$3:$4" "$1"
	writing "$ROOT$1" chmod "$2" "$ROOT$1"
}

# install_files - install the changed files of the list; each file is a step
install_files() {
	local lines line words
	mapfile -t lines <"$FILES/files.list"
	for line in "${lines[@]}"; do
		read -ra words <<<"$line"
		[ ${#words[@]} -eq 6 ] || die "--files: not PATH MODE OWNER GROUP THEN PROCESSES: $line"
		install_one "${words[@]}"
	done
	move_drop_ins
	reload_units
}

# real_path PATH - print the path with the real name of the unit if it is the drop-in of an alias. Files
# that were rendered without access to the node have the first name.
real_path() {
	local process path=$1 folder=${1%.d/*}
	for process in "${PROCESSES[@]}"; do
		[[ ,${UNITS[$process]}, != *",${folder##*/},"* ]] || path=$UNIT_FOLDER/$(unit_of "$process").d/${1##*/}
	done
	echo "$path"
}

# move_drop_ins - move our drop-ins from an alias, where releases up to 0.7.0 had them, to the real unit
move_drop_ins() {
	local old new
	[ -z "$ROOT" ] && [ -z "$SET_INSTANCE" ] || return 0
	for old in "$UNIT_FOLDER"/redis.service.d/{10-redis-ha,20-redis-ha-limits}.conf; do
		[ -e "$old" ] || continue
		new=$(real_path "$old")
		[ ! "$new" -ef "$old" ] || continue
		mark_pending reload daemon-reload
		[ -z "$CHECK" ] || continue
		writing "$new" mkdir -p "${new%/*}"
		[ -e "$new" ] || writing "$new" mv "$old" "$new"
		writing "$old" rm -f "$old"
		rmdir --ignore-fail-on-non-empty "${old%/*}"
	done
}

# same_content FILE FILE - as `cmp -s`, but five times as fast for the small text files of a role
same_content() {
	local LC_ALL=C first second
	[[ -f $1 && -r $1 && -f $2 && -r $2 ]] || return 1
	# `read` succeeds only if it stops before the end of the file: at a NUL byte, or after 32 KiB
	if IFS= read -r -d '' -n 32768 first <"$1" || IFS= read -r -d '' -n 32768 second <"$2"; then
		cmp -s "$1" "$2"
	else
		[ "$first" = "$second" ]
	fi
}

# install_one PATH MODE OWNER GROUP THEN PROCESSES
install_one() {
	local new=$FILES/files$1 file=$ROOT$1 step=${1##*/}
	[[ $file != "$UNIT_FOLDER"/*.d/* ]] || file=$(real_path "$file")
	if [ "$5" = keep ] || same_content "$new" "$file"; then
		report "$step" ok
		return
	fi
	[ -r "$new" ] || die "--files: no such file: $new"
	mark_pending "$5" "$6"
	[[ $1 != "$UNIT_FOLDER"/* ]] || [ -n "$ROOT" ] || mark_pending reload daemon-reload
	due "$step" || return 0
	[ -d "${file%/*}" ] || writing "${file%/*}" mkdir -p "${file%/*}"
	if [ -n "$ROOT" ]; then
		# Keep only the owner's permissions
		writing "$file" replace_file "$file" "$new" -m "${2:0:1}00"
	else
		writing "$file" replace_file "$file" "$new" -m "$2" -o "$3" -g "$4"
	fi
	report "$step" changed
}

# mark_pending THEN PROCESSES - schedule a reload or restart of these processes; a restart overrides
# a reload
mark_pending() {
	local process processes
	if [ "$1" = nothing ] || [ "$2" = - ]; then return; fi
	IFS=, read -ra processes <<<"$2"
	for process in "${processes[@]}"; do
		[ "${PENDING[$process]-}" != "$1" ] || continue
		[ "$(pending "$process")" != restart ] || continue
		PENDING[$process]=$1
		[ -n "$CHECK" ] || save_pending "$process" "$1"
	done
}

# reload_units - make systemd reload changed units, including any from an interrupted run
reload_units() {
	[ -n "$(pending daemon-reload)" ] || return 0
	due daemon-reload || return 0
	quietly systemctl daemon-reload
	clear_pending daemon-reload
	report daemon-reload changed
}

# run_processes - in parallel, enable the processes, and start, reload or restart them if necessary
run_processes() {
	local process pid pids=() failed=0
	finish_restarts
	[ ${#PROCESSES[@]} -eq 0 ] || read_states
	for process in "${PROCESSES[@]}"; do
		run_process "$process" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do
		wait "$pid" || failed=$?
	done
	return "$failed"
}

run_process() {
	local result=ok action
	action=$(action_for "$1")
	service_enabled "$1" || {
		due "$1" || return 0
		service_enable "$1"
		result=changed
	}
	if [ -n "$action" ]; then
		due "$1" || return 0
		("service_$action" "$1") || {
			report "$1" failed
			exit 2
		}
		clear_pending "$1"
		result=changed
	fi
	report "$1" "$result"
}

# action_for PROCESS - print start, reload or restart, or nothing if the process is up to date. An
# inactive process may just be starting with its old files, so a changed file always restarts it.
action_for() {
	local action
	action=$(pending "$1")
	if service_active "$1"; then
		echo "$action"
	elif [ -n "$action" ]; then
		echo restart
	else
		echo start
	fi
}

#!/usr/bin/env bash
# Find what other Redis instances use in the data directory, and whether they include our
# configuration. Changes nothing.
# usage: other-instances.sh --config FILE --units UNIT,... [OPTION of place.sh]...
#   --config FILE, --units UNIT,...  the configuration file and the units of our Redis
# Prints lines of the form NAME, tab, INSTANCE. NAME is an entry in the data directory, `.` if the
# instance uses that directory with unknown names, or FILE if the instance includes it.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

CONFIG=
UNITS=
PROC=${PROC:-/proc}
# The files of Debian's units redis-server@NAME. A stopped instance has data too.
INSTANCE_CONFIGS='/etc/redis/redis-*.conf'
# The settings of the instance that was read last, and all its files
declare -A SETTINGS=() FILES=()

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--config) CONFIG=${2:?} ;;
		--units) UNITS=${2:?} ;;
		*) parse_place "$@" ;;
		esac
		shift 2
	done
	[ -n "$CONFIG" ] && [ -n "$UNITS" ] || die "--config and --units are needed"
}

# read_instance - read the settings of an instance from the directives on stdin
read_instance() {
	SETTINGS=([dir]=/ [dbfilename]=dump.rdb [appendonly]=no [appenddirname]=appendonlydir [appendfilename]=appendonly.aof)
	FILES=()
	read_directives
}

read_directives() {
	local name value file
	while IFS=$' \t\r' read -r name value || [ -n "$name" ]; do
		value=${value#[\"\']} value=${value%[\"\']}
		case ${name,,} in
		dir | dbfilename | append*) SETTINGS[${name,,}]=$value ;;
		sentinel) SETTINGS[sentinel]=yes ;;
		include)
			# A server may be started without a file
			[ -n "$value" ] || continue
			while read -r file; do
				file=$(realpath "$file")
				[ -z "${FILES[$file]-}" ] || continue
				FILES[$file]=yes
				read_directives <"$file"
			done < <(compgen -G "$ROOT$value")
			;;
		esac
	done
}

# print_usage INSTANCE FOLDER NAME... - print what an instance with these files in this folder uses
print_usage() {
	local name below
	below=$(realpath -m --relative-base="$ROOT$DATA" "$2")
	case $below in
	/*) ;;
	.) for name in "${@:3}"; do printf '%s\t%s\n' "$name" "$1"; done ;;
	*) printf '%s\t%s\n' "${below%%/*}" "$1" ;;
	esac
}

# print_instance INSTANCE FOLDER - the same for the instance that was read last
print_instance() {
	local names=("${SETTINGS[dbfilename]}")
	[ -z "${SETTINGS[sentinel]-}" ] || return 0
	if [ "${SETTINGS[appendonly],,}" = yes ]; then
		names+=("${SETTINGS[appenddirname]}")
		# Redis 6 has no folder for it
		[ ! -e "$2/${SETTINGS[appendfilename]}" ] || names+=("${SETTINGS[appendfilename]}")
	fi
	print_usage "$1" "$2" "${names[@]}"
	[ -z "${FILES[$(realpath -m "$ROOT$CONFIG")]-}" ] || printf '%s\t%s\n' "$CONFIG" "$1"
}

configured_instances() {
	local file own
	read_instance <<<"include $CONFIG"
	own=$(printf '%s\n' "${!FILES[@]}")
	while read -r file; do
		! grep -qxF "$(realpath "$file")" <<<"$own" || continue
		read_instance <<<"include ${file#"$ROOT"}"
		print_instance "${file#"$ROOT"}" "$ROOT${SETTINGS[dir]}"
	done < <(compgen -G "$ROOT$INSTANCE_CONFIGS")
}

running_instances() {
	local process name units
	# The inventory of an adopted Redis may use an alias
	units="${UNITS//,/|}|$(systemctl show --property=Id --value "${UNITS%%,*}")"
	for process in "$PROC"/[0-9]*; do
		read -r name 2>/dev/null <"$process/comm" || continue
		[[ $name =~ ^(redis|valkey)-server$ ]] || continue
		grep -qsE "/(${units%|})\$" "$process/cgroup" || grep -qsF '[sentinel]' "$process/cmdline" ||
			running_instance "$process"
	done
}

# running_instance PROCESS - a server overwrites its command line, so read its arguments from its
# unit
running_instance() {
	local unit folder start='argv\[\]=[^ ]*(redis|valkey)-server ([^;]*) ;' arguments
	unit=$(sed -n '$s|.*/||p' "$1/cgroup" 2>/dev/null) || return 0
	# In a container, root may not read this link
	folder=$(readlink "$1/cwd") || true
	if [[ $unit == *.service && $(systemctl show --property=ExecStart --value "$unit") =~ $start ]]; then
		arguments=" ${BASH_REMATCH[2]}"
		read_instance <<<"include${arguments// --/$'\n'}"
		print_instance "$unit" "${folder:-$ROOT${SETTINGS[dir]}}"
	# For a process in a container, the link points to a path inside that container
	elif [ "$1/cwd" -ef "$ROOT$DATA" ]; then
		print_usage "process ${1##*/}" "$ROOT$DATA" .
	elif [ "$1/cwd" -ef "$folder" ]; then
		print_usage "process ${1##*/}" "$folder"
	fi
}

main() {
	parse "$@"
	running_instances
	configured_instances
}

main "$@"

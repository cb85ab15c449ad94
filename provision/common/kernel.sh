#!/usr/bin/env bash
# Give Redis the kernel settings and the open files that it asks for, now and at each boot; reports the
# step `kernel`. Settings that are right keep their values.
# usage: kernel.sh [--check] [--root FOLDER]
# A container cannot change the kernel: there it prints what the host needs.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/layout.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/services.sh"

ROOT=
HEAD='# Managed by redis-ha.'
SYSCTL=/etc/sysctl.d/60-redis-ha.conf
HUGE_PAGES=/sys/kernel/mm/transparent_hugepage/enabled
TMPFILES=/etc/tmpfiles.d/redis-ha.conf
UNITS["redis"]=$SET_REDIS_UNITS
# maxclients is 10000, and Redis needs 32 more
OPEN_FILES=10032
# Redis asks for a queue of 511 connections
QUEUE=511
DEFAULT_QUEUE=4096

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--check) CHECK=yes ;;
		--root)
			ROOT=${2:?}
			shift
			;;
		*) die "unknown option: $1" ;;
		esac
		shift
	done
	UNIT_FOLDERS=("${UNIT_FOLDERS[@]/#/$ROOT}")
	UNIT=$(unit_of redis)
	LIMITS=/etc/systemd/system/$UNIT.d/20-redis-ha-limits.conf
}

is_container() { systemd-detect-virt --quiet --container; }

kernel_value() { cat "$ROOT/proc/sys/${1//.//}" 2>/dev/null || true; }

# needed - print a line for each missing setting: FILE LINE
needed() {
	local value
	# Otherwise a fork fails if the data need more than half of the memory
	value=$(kernel_value vm.overcommit_memory)
	[ "${value:-1}" = 1 ] || echo "$SYSCTL vm.overcommit_memory = 1"
	value=$(kernel_value net.core.somaxconn)
	[ "${value:-$QUEUE}" -ge "$QUEUE" ] || echo "$SYSCTL net.core.somaxconn = 1024"
	# Otherwise a fork copies 2 MiB for each changed key
	! grep -qsF '[always]' "$ROOT$HUGE_PAGES" || echo "$TMPFILES w $HUGE_PAGES - - - - madvise"
	# The unit of a named set has its limit, and may not be installed yet
	[ -z "$SET_INSTANCE" ] || return 0
	value=$(systemctl show --property=LimitNOFILE --value "$UNIT" 2>/dev/null || true)
	[[ ! $value =~ ^[0-9]+$ || $value -ge $OPEN_FILES ]] || echo "$LIMITS LimitNOFILE=65536"
}

# at_boot PATTERN - whether a line of the boot-time configuration matches it
at_boot() {
	grep -qsE "^[^#;]*$1" "$ROOT"/{etc,run,usr/lib}/{sysctl,tmpfiles}.d/*.conf \
		"$ROOT/etc/sysctl.conf" "$ROOT/proc/cmdline"
}

# unsaved - like `needed`, for correct settings that a reboot may lose, such as manual ones
unsaved() {
	local value
	value=$(kernel_value vm.overcommit_memory)
	[ "$value" != 1 ] || at_boot 'overcommit_memory *= *1' || echo "$SYSCTL vm.overcommit_memory = 1"
	value=$(kernel_value net.core.somaxconn)
	if [ "${value:-0}" -ge "$QUEUE" ] && [ "$value" != "$DEFAULT_QUEUE" ] && ! at_boot somaxconn; then
		echo "$SYSCTL net.core.somaxconn = $value"
	fi
	value=$(grep -osE '\[(madvise|never)\]' "$ROOT$HUGE_PAGES" | tr -d '[]' || true)
	if [ -n "$value" ] && ! at_boot 'transparent_hugepage(=|/enabled.* )(madvise|never)'; then
		echo "$TMPFILES w $HUGE_PAGES - - - - $value"
	fi
}

# add_line FILE LINE
add_line() {
	local file=$ROOT$1 head=$HEAD
	[ "$1" != "$LIMITS" ] || head+=$'\n[Service]'
	writing "$file" mkdir -p "${file%/*}"
	[ -e "$file" ] || printf '%s\n' "$head" >"$file"
	grep -qxF "$2" "$file" || printf '%s\n' "$2" >>"$file"
}

# activate FILE LINE
activate() {
	case $1 in
	"$SYSCTL") quietly sysctl --load "$ROOT$SYSCTL" ;;
	"$TMPFILES") echo "${2##* }" >"$ROOT$HUGE_PAGES" ;;
	"$LIMITS") quietly systemctl daemon-reload ;;
	esac
}

main() {
	local lines file line
	parse "$@"
	lines=$(needed)
	if is_container; then
		# Only the limit of open files can be set inside a container
		line=$(grep -v "^$LIMITS" <<<"$lines" | cut -d ' ' -f 2- | paste -sd ';' || true)
		[ -z "$line" ] || echo "note a container cannot change its kernel; set on its host: ${line//;/; }"
		lines=$(grep "^$LIMITS" <<<"$lines" || true)
	else
		lines=$(needed && unsaved)
	fi
	if [ -z "$lines" ]; then
		report kernel ok
		return
	fi
	due kernel || return 0
	while read -r file line; do
		add_line "$file" "$line"
		activate "$file" "$line"
	done <<<"$lines"
	report kernel changed
}

main "$@"

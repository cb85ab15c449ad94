#!/usr/bin/env bash
# Do for the unit of a Redis or a Sentinel what systemd's settings cannot.
# usage: unit-hook.sh before-start|after-stop UNIT
set -euo pipefail

FOLDER=${HOOK_FOLDER:-/run/redis-units}
# The wait after each failure of a series, in seconds. Debian 12 has no RestartSteps=.
DELAYS_S=(0 0 1 2.5)
# A failure this long after the previous one begins a new series
SERIES_S=10

# Redis 8 and Valkey exit if their locale is not installed. One that works stays: it is the order of SORT ALPHA.
replace_missing_locale() {
	local errors
	command -v locale >/dev/null || return 0
	errors=$(env LC_ALL="${LC_ALL:-${LC_COLLATE:-${LANG:-C}}}" locale 2>&1 >/dev/null)
	[ -z "$errors" ] || echo LC_ALL=C >"$FOLDER/$1.env"
}

# Without a start limit, systemd would restart a server that keeps failing ten times a second.
back_off() {
	local file=$FOLDER/$1.failures now_s previous_s=0 count=0
	if [ "${SERVICE_RESULT:-success}" = success ]; then
		rm -f "$file"
		return
	fi
	IFS=. read -r now_s _ </proc/uptime
	[ ! -s "$file" ] || read -r previous_s count <"$file"
	[ $((now_s - previous_s)) -lt "$SERIES_S" ] || count=0
	echo "$now_s $((count + 1))" >"$file"
	sleep "${DELAYS_S[count]-${DELAYS_S[-1]}}"
}

main() {
	local unit=${2:?usage: unit-hook.sh before-start|after-stop UNIT}
	[ -d "$FOLDER" ] || mkdir -p "$FOLDER"
	case $1 in
	before-start) replace_missing_locale "$unit" ;;
	after-stop)
		[ ! -e "$FOLDER/$unit.env" ] || rm "$FOLDER/$unit.env"
		back_off "$unit"
		;;
	esac
}

main "$@"

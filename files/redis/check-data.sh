#!/usr/bin/env bash
# Refuse to start a master whose data are missing: its replicas would copy the empty data set.
# usage: check-data.sh CONFIG NOTES [COMMAND...]
#   CONFIG   the configuration file of Redis
#   NOTES    the file in which redis-guard records the state of the data
#   COMMAND  the command to run if the check succeeds
# Data are missing if the disk is not mounted, the folder was emptied, or a directive names another folder. While
# Redis is down, Sentinel promotes a replica.
set -euo pipefail

# lines FILE - print it with the files that it includes
lines() {
	local name value path
	while read -r name value || [ -n "$name" ]; do
		printf '%s %s\n' "$name" "$value"
		[ "${name,,}" = include ] || continue
		for path in ${value//\"/}; do [ ! -r "$path" ] || lines "$path"; done
	done <"$1"
}

# directive NAME DEFAULT - print its value; the last line in CONFIG counts
directive() {
	local value
	value=$(sed -nE "s/^[[:space:]]*$1[[:space:]]+\"?([^\"]*[^\"[:space:]])\"?[[:space:]]*\$/\1/Ip" <<<"$CONFIG" | tail -n 1)
	printf '%s\n' "${value:-$2}"
}

is_replica() { grep -qiE '^[[:space:]]*(replicaof|slaveof)[[:space:]]+[^[:space:]]+[[:space:]]+[0-9]' <<<"$CONFIG"; }

# noted NAME - print a value of the notes
noted() { [ ! -r "$NOTES" ] || sed -nE "s/(^|.* )$1=([^ ]*).*/\2/p" "$NOTES"; }

# data_file - print the file that Redis loads at its start
data_file() {
	local folder name
	folder=$(directive dir .)
	name=$(directive appendfilename appendonly.aof)
	if [ "$(directive appendonly no)" != yes ]; then
		printf '%s/%s\n' "$folder" "$(directive dbfilename dump.rdb)"
	elif [ -s "$folder/$name" ]; then
		# From Redis 6. Newer versions move it to the folder
		printf '%s/%s\n' "$folder" "$name"
	else
		printf '%s/%s/%s.manifest\n' "$folder" "$(directive appenddirname appendonlydir)" "$name"
	fi
}

main() {
	local file keys
	CONFIG=$(lines "$1") NOTES=$2
	shift 2
	file=$(data_file)
	keys=$(noted keys)
	if [ "${keys:-0}" -gt 0 ] && [ ! -s "$file" ] && ! is_replica; then
		echo "this master had $keys keys on $(date -ud "@$(noted time)" '+%F %T') UTC, and $file is missing: is its disk" \
			"mounted? To start without data, remove $NOTES" >&2
		exit 1
	fi
	if [ $# -gt 0 ]; then exec "$@"; fi
}

main "$@"

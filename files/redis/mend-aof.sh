#!/usr/bin/env bash
# Remove zeros from the end of Redis's append-only file. Runs before each start, as Redis's user.
# usage: mend-aof.sh [DIR [APPENDDIRNAME [APPENDFILENAME]]]   the values of these directives of Redis
# After a power loss, the end of the file may be zeros instead of data that had not reached the disk. Redis
# loads a truncated file, but not one with zeros at the end. No command ends with a zero byte.
set -euo pipefail

# An upper limit for the data between two syncs, which are one second apart
TAIL=$((64 * 1024 * 1024))

# last_file FOLDER NAME - print the file to which Redis appends commands; nothing before its first start
last_file() {
	local manifest=$1/$2.manifest name
	[ -r "$manifest" ] || return 0
	name=$(sed -nE 's/^file (.+) seq [0-9]+ type i( [^"]*)?$/\1/p' "$manifest" | tail -n 1)
	[ -z "$name" ] || printf '%s/%s\n' "$1" "$(unquote "$name")"
}

# unquote NAME - Redis puts a name with spaces or special bytes in quotes, with the escapes of C
unquote() {
	if [[ $1 =~ ^\"(.*)\"$ ]]; then
		printf '%b' "${BASH_REMATCH[1]//\\\"/\"}"
	else
		printf '%s' "$1"
	fi
}

ends_with_zero() {
	[ -s "$1" ] && [ "$(tail -c 1 "$1" | tr -d '\0' | wc -c)" -eq 0 ]
}

# zeros FILE - print the number of zeros at the end. They are converted to newlines, which $(…) removes.
zeros() {
	local size window
	size=$(stat -c %s "$1")
	window=$(tail -c "$TAIL" "$1" | tr -c '\0' x | tr '\0' '\n')
	echo $(((size < TAIL ? size : TAIL) - ${#window}))
}

main() {
	local file count
	file=$(last_file "${1:-/var/lib/redis}/${2:-appendonlydir}" "${3:-appendonly.aof}")
	if [ -z "$file" ] || ! ends_with_zero "$file"; then return 0; fi
	count=$(zeros "$file")
	truncate -s "-$count" "$file"
	echo "removed $count zeros from the end of ${file##*/}: a power loss had interrupted its last write"
}

main "$@"

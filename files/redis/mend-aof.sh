#!/usr/bin/env bash
# Remove zeros and an unfinished transaction from the end of Redis's append-only file.
# Runs before each start, as Redis's user.
# usage: mend-aof.sh [DIR [APPENDDIRNAME [APPENDFILENAME]]]   the values of these directives of Redis
# After a power loss, the end of the file may be zeros instead of data that had not reached the disk. Redis
# loads a truncated file, but not one with zeros at the end. No command ends with a zero byte.
set -euo pipefail

# An upper limit for the data between two syncs, which are one second apart
TAIL=$((64 * 1024 * 1024))
HERE=$(dirname "${BASH_SOURCE[0]}")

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

ends_with_zero() { tail -c 1 "$1" | read -r -d ''; }

# zeros FILE - print the number of zeros at the end. They are converted to newlines, which $(…) removes.
zeros() {
	local size window
	size=$(stat -c %s "$1")
	window=$(tail -c "$TAIL" "$1" | tr -c '\0' x | tr '\0' '\n')
	echo $(((size < TAIL ? size : TAIL) - ${#window}))
}

remove_zeros() {
	local count
	count=$(zeros "$1")
	truncate -s "-$count" "$1"
	echo "removed $count zeros from the end of ${1##*/}: a power loss had interrupted its last write"
}

main() {
	local file
	file=$(last_file "${1:-/var/lib/redis}/${2:-appendonlydir}" "${3:-appendonly.aof}")
	[ -s "$file" ] || return 0
	if ends_with_zero "$file"; then remove_zeros "$file"; fi
	# The guard's Python
	PATH=$HERE/bin:/usr/bin:$PATH exec python3 -IS "$HERE/transactions.py" mend "$file"
}

main "$@"

#!/usr/bin/env bash
# Save the data of a running Redis by a diskless sync, for which the server needs no folder.
# usage: save-snapshot.sh FILE PASSWORD_FILE [OPTION of redis-cli]...
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

main() {
	local file=${1:?} password client free_kib output
	password=$(<"${2:?}")
	[ -z "$password" ] || export REDISCLI_AUTH=$password
	client=$(command -v redis-cli || command -v valkey-cli) || die "install redis-cli or valkey-cli"
	umask 077
	# Half of the free space stays for Redis, which still appends to its deleted files
	free_kib=$(df --output=avail -k "${file%/*}/" | tail -n 1)
	ulimit -f $((free_kib / 2))
	trap '' XFSZ
	if ! output=$("$client" "${@:3}" --rdb "$file.part" 2>&1); then
		rm -f "$file.part"
		die "cannot save a snapshot in half of the $((free_kib / 1024)) MiB that are free in ${file%/*}: ${output##*$'\n'}"
	fi
	mv "$file.part" "$file"
	sync "$file" "${file%/*}/"
}

main "$@"

#!/usr/bin/env bash
# Wait until this machine has the addresses that a server listens on. Runs before each start.
# usage: wait-address.sh FILE   the configuration of the server
# At boot an address may come late. Without this wait, the server would fail again and again until then.
set -euo pipefail

WAIT_S=20

is_local() { [[ $(ip route get "$1" 2>/dev/null) == local* ]]; }

main() {
	local address addresses
	command -v ip >/dev/null || return 0
	read -ra addresses <<<"$(sed -n 's/^bind //p' "${1:?usage: wait-address.sh FILE}" | tail -n 1 | tr -d '"')"
	for address in "${addresses[@]}"; do
		[[ $address =~ ^[0-9a-f]+[.:][0-9a-f.:]+$ ]] || continue
		until is_local "$address"; do
			if [ "$SECONDS" -ge "$WAIT_S" ]; then
				echo "this machine does not have the address $address" >&2
				exit 1
			fi
			sleep 1
		done
	done
}

main "$@"

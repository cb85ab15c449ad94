#!/usr/bin/env bash
# Print the state of the proxy as JSON. This uses bash only: a node may have no HTTP client.
# usage: proxy-status.sh ADDRESS PORT [CONFIG]
# With CONFIG, a line with the SHA-256 of that file comes first.
set -euo pipefail

main() {
	[ -z "${3-}" ] || sha256sum <"$3" | cut -d ' ' -f 1
	exec 3<>"/dev/tcp/$1/$2"
	# cat sends one packet. printf would send one for each line, and the second would wait 40 ms.
	cat <<<$'GET / HTTP/1.0\r\n\r' >&3
	sed '1,/^\r$/d' <&3
}

main "$@"

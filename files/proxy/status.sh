#!/usr/bin/env bash
# Print the proxy's status page as CSV. This uses bash only: a node may have no HTTP client.
# usage: proxy-status.sh ADDRESS PORT
set -euo pipefail

main() {
	exec 3<>"/dev/tcp/$1/$2"
	# cat sends one packet. printf would send one for each line, and the second would wait 40 ms.
	cat <<<$'GET /;csv HTTP/1.0\r\n\r' >&3
	# HAProxy 2.6 uses chunked encoding even for HTTP/1.0. Only HTTP lines end with \r\n, those of the CSV do not.
	awk 'BEGIN { RS = "\r\n"; ORS = "" }
		is_body && (!is_chunked || ++n % 2 == 0)
		tolower($0) ~ /^transfer-encoding: *chunked/ { is_chunked = 1 }
		$0 == "" { is_body = 1 }' <&3
}

main "$@"

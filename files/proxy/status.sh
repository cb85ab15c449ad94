#!/usr/bin/env bash
# Print the state of the proxy. This uses bash only: a node may have no HTTP client.
# usage: proxy-status.sh ADDRESS PORT CONFIG
#   file current|older      whether the worker has started after the last change of CONFIG
#   votes NODE=COUNT...     how many Sentinels name each node
#   program older           only if HAProxy was replaced after the worker's start
# The status page follows, as CSV.
set -euo pipefail

main() {
	local changed_s program installed_s=0
	changed_s=$(LC_ALL=C stat -c %.3Y "$3")
	if program=$(PATH=/usr/sbin:$PATH command -v haproxy); then installed_s=$(LC_ALL=C stat -Lc %.3Z "$program"); fi
	# After the clock was set back, each new worker would seem older than its program
	[ "${installed_s%.*}" -le "$(printf '%(%s)T' -1)" ] || installed_s=0
	exec 3<>"/dev/tcp/$1/$2"
	# cat sends one packet. printf would send one for each line, and the second would wait 40 ms.
	cat <<<$'GET /;csv HTTP/1.0\r\n\r' >&3
	# HAProxy 2.6 uses chunked encoding even for HTTP/1.0. Only HTTP lines end with \r\n, those of the CSV do not.
	awk -v changed_ms="${changed_s/./}" -v installed_ms="${installed_s/./}" 'BEGIN { RS = "\r\n"; ORS = "" }
		is_body { if (!is_chunked || ++n % 2 == 0) print; next }
		tolower($0) ~ /^transfer-encoding: *chunked/ { is_chunked = 1 }
		tolower($1) == "redis-started-ms:" { is_current = $2 + 0 >= changed_ms + 0; is_replaced = $2 + 0 < installed_ms + 0 }
		tolower($1) == "redis-votes:" { $1 = ""; votes = $0 }
		$0 == "" { is_body = 1; print "file " (is_current ? "current" : "older") "\nvotes" votes "\n" }
		$0 == "" && is_replaced { print "program older\n" }' <&3
}

main "$@"

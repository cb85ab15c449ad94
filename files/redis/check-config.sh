#!/usr/bin/env bash
# Refuse the start of a server whose file has lost its address or its logins: with its defaults, it would
# listen on all addresses without a password. Runs before each start.
# usage: check-config.sh Redis|Sentinel FILE
set -uo pipefail

# `no` if the template names the default addresses, for which a rewrite drops the line
NEEDS_BIND=yes
LOGINS='requirepass\s+"?[^"[:space:]]|aclfile\s+"?[^"]|user\s+default\s(.*\s)?"?(off\b|[#>])'

# lacks PATTERN - whether no line of the files begins with it. An error of grep proves nothing.
lacks() {
	grep -aqisE "^\s*($1)" "${FILES[@]}"
	[ $? -eq 1 ]
}

refuse() {
	echo "$SERVER must not start: ${FILES[0]} has lost its $1"
	exit 1
}

main() {
	SERVER=${1-} FILES=("${2:?usage: check-config.sh Redis|Sentinel FILE}")
	mapfile -t -O 1 FILES < <(sed -nE 's/^\s*include\s+"?([^"]+)"?$/\1/Ip' "$2" 2>/dev/null)
	if [ "$NEEDS_BIND" = yes ] && lacks 'bind\s+\S'; then refuse address; fi
	if lacks "$LOGINS"; then refuse logins; fi
	# A Redis whose data folder was deleted drops this line, and would then look for its data in /
	if [ "$SERVER" = Redis ] && lacks 'dir\s+\S'; then refuse 'data folder'; fi
}

main "$@"

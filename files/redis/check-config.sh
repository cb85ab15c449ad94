#!/usr/bin/env bash
# Refuse the start of a server whose file has lost its address or its logins: with its defaults, it would
# listen on all addresses without a password. Redis also needs what protects its data. Runs before each start.
# usage: check-config.sh Redis|Sentinel FILE
set -uo pipefail

# `no` if the template names the default addresses, for which a rewrite drops the line
NEEDS_BIND=yes
# A value that is not empty, with or without quotes
VALUE="\s+(\"[^\"]|'[^']|[^\"'[:space:]])"
LOGINS="(requirepass|aclfile)$VALUE"'|user\s+default\s(.*\s)?"?(off\b|[#>])'
FILES=()

# lacks PATTERN - whether no line of the files begins with it. An error of grep proves nothing.
lacks() {
	grep -aqisE "^\s*($1)" "${FILES[@]}"
	[ $? -eq 1 ]
}

# add FILE - add it and all that it includes to FILES, each once
add() {
	local known pattern file
	for known in "${FILES[@]}"; do [[ $known -ef $1 ]] && return; done
	FILES+=("$1")
	while IFS= read -r pattern; do
		while IFS= read -r file; do add "$file"; done < <(compgen -G "$pattern")
	done < <(sed -nE "s/^\s*include\s+[\"']?([^\"']*[^\"'[:space:]])[\"']?\s*$/\1/Ip" "$1" 2>/dev/null)
}

refuse() {
	echo "$SERVER must not start: ${FILES[0]} has lost its $1"
	exit 1
}

main() {
	SERVER=${1-}
	add "${2:?usage: check-config.sh Redis|Sentinel FILE}"
	if [ "$NEEDS_BIND" = yes ] && lacks 'bind\s+\S'; then refuse address; fi
	if lacks "$LOGINS"; then refuse logins; fi
	[ "$SERVER" = Redis ] || return 0
	# A Redis whose data folder was deleted drops this line, and would then look for its data in /
	if lacks 'dir\s+\S'; then refuse 'data folder'; fi
	# A rewrite keeps these lines, even with their default values
	if lacks 'appendonly\s+\S' || lacks 'min-(replicas|slaves)-to-write\s+\S'; then refuse durability; fi
}

main "$@"

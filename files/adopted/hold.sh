#!/usr/bin/env bash
# Let an adopted Redis start held: as a replica that has no master, cannot log in to one, and is not promoted.
# redis-guard admits it. The settings are in the file, so that the unit keeps its command.
# usage: hold.sh CONFIG
set -euo pipefail

# value NAME - print the last value of a directive, without quotes
value() { sed -nE "s/^\s*(master|primary)$1\s+[\"']?([^\"']*)[\"']?\s*\$/\2/Ip" "$CONFIG" | tail -n 1; }

main() {
	local user lines
	CONFIG=${1:?usage: hold.sh CONFIG}
	user=$(value user)
	lines="replica-priority 0\nreplicaof 127.0.0.1 0\nmasteruser held:${user#held:}"
	# Without a password it would not log in at all. An included file may have one.
	grep -qiE '^\s*(include|(master|primary)auth)\s+"?[^"]' "$CONFIG" || lines+='\nmasterauth held'
	# The last line counts, also against included files
	sed -E -i --follow-symlinks -e "\$a $lines" \
		-e '/^\s*((replica|slave)(-priority|of)|(master|primary)user)\s/Id' "$CONFIG"
}

main "$@"

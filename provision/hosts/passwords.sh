#!/usr/bin/env bash
# Replace the placeholders for passwords in the folders that `render --to` has written.
# usage: passwords.sh NAME...
#   NAME  the password in the file NAME.password; without this file, a new one is written there
# Passwords are passed only to bash builtins, so they never appear in a process list.
set -euo pipefail
export LC_ALL=C

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"

hexadecimal() { od -An -v -tx1 | tr -d ' \n'; }

# read_password NAME
read_password() {
	local file=$1.password password
	[ -s "$file" ] || (umask 077 && head -c 24 /dev/urandom | hexadecimal >"$file")
	password=$(tr -d '\r' <"$file")
	[[ $password =~ ^[[:alnum:]]+$ ]] || die "$file: write one line with only letters and digits, in ASCII"
	printf %s "$password"
}

# replace_everywhere OLD NEW
replace_everywhere() {
	local file text
	while IFS= read -r -d '' file; do
		IFS= read -r -d '' text <"$file" || true # read fails at the end of the file
		printf %s "${text//"$1"/$2}" >"$file"
	done < <(grep -rlZF -- "$1" ./*/)
}

main() {
	local name
	local -A passwords
	for name; do passwords[$name]=$(read_password "$name"); done
	for name; do
		replace_everywhere "__${name^^}_PASSWORD__" "${passwords[$name]}"
	done
}

main "$@"

#!/usr/bin/env bash
# Check a node's certificate that another tool renews, and print it without its key.
# usage: certificate.sh --address ADDRESS [--root FOLDER]
#   --address ADDRESS  clients connect to this address, so the certificate must include it
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/layout.sh"

ROOT=
ADDRESS=
FOLDER=$SET_TOOL_CONFIG/tls
# The command that switches to Redis's user
AS=()

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--address) ADDRESS=${2:?} ;;
		--root) ROOT=${2:?} ;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
	[ -n "$ADDRESS" ] || die "--address is needed"
}

# verify PURPOSE - check chain, dates and address
verify() {
	local output
	output=$(openssl verify -CAfile ca.crt -untrusted node.pem -purpose "$1" -verify_ip "$ADDRESS" node.pem 2>&1) ||
		die "$PWD/node.pem: $(sed -n 's/^error [0-9]* at [0-9]* depth lookup: *//p' <<<"$output" | head -n 1)"
}

main() {
	local file
	parse "$@"
	cd "$ROOT$FOLDER" 2>/dev/null || die "there is no directory $ROOT$FOLDER"
	[ -n "$ROOT" ] || AS=(setpriv --reuid="$SET_ACCOUNT" --regid="$SET_GROUP" --init-groups --)
	for file in ca.crt node.pem; do
		"${AS[@]}" test -r "$file" || die "Redis cannot read $PWD/$file"
	done
	verify sslserver
	verify sslclient
	[ "$(openssl x509 -in node.pem -noout -pubkey)" = "$(openssl pkey -in node.pem -pubout -passin pass: 2>/dev/null)" ] ||
		die "$PWD/node.pem: its key is missing, or belongs to another certificate"
	openssl x509 -in node.pem
}

main "$@"

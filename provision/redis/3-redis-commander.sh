#!/usr/bin/env bash
# Install Redis Commander: the package, its settings and its service. See ../common/role.sh
# for the options.
#   --payload FOLDER  has the `digest` of the package, and package.tgz if the node has another one
# The package comes with all its dependencies from the control machine.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

ACCOUNT=redis-commander
MIN_NODE_VERSION=12

require_nodejs() {
	local version
	# Node.js is not installed yet
	if [ -n "$CHECK" ] && [ -z "$ROOT" ] && ! have node; then return; fi
	have node || die "no Node.js on PATH"
	version=$(node --version)
	version=${version#v}
	[ "${version%%.*}" -ge "$MIN_NODE_VERSION" ] || die "Node.js $version is too old, this needs $MIN_NODE_VERSION"
}

# The new package is unpacked completely before it replaces the old one.
package() {
	local folder=$ROOT/opt/redis-commander
	if cmp -s "$PAYLOAD/digest" "$folder/.digest"; then
		report package ok
		return
	fi
	[ -n "$CHECK" ] || unpack "$folder.new"
	mark_pending restart "${PROCESSES[0]}"
	due package || return 0
	rm -rf "$folder.old"
	[ ! -e "$folder" ] || mv -T "$folder" "$folder.old"
	mv -T "$folder.new" "$folder"
	rm -rf "$folder.old"
	report package changed
}

# unpack FOLDER - unpack the package with its digest
unpack() {
	[ -e "$PAYLOAD/package.tgz" ] || die "--payload: no package.tgz in $PAYLOAD"
	rm -rf "$1"
	mkdir -p "$1"
	quietly tar -xzpf "$PAYLOAD/package.tgz" -C "$1" --no-same-owner
	cp "$PAYLOAD/digest" "$1/.digest"
}

main() {
	# The service runs as another user, and has to read the files
	umask 022
	parse_role "$@"
	require_files
	require_processes
	[ -s "$PAYLOAD/digest" ] || die "--payload: no digest of a package in $PAYLOAD"
	require_nodejs
	account "$ACCOUNT" /nonexistent
	package
	install_files
	run_processes
}

main "$@"

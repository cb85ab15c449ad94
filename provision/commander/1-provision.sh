#!/usr/bin/env bash
# Install the packages that Redis Commander needs.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

main() {
	parse_role "$@"
	[ -n "$ROOT" ] || install_packages nodejs nftables
}

main "$@"

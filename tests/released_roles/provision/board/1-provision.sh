#!/usr/bin/env bash
# The folder of the notices.
set -euo pipefail

# shellcheck source=provision/common/role.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

parse_role "$@"
[ -n "$CHECK" ] || make_folder /srv/board 755 root root

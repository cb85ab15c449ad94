#!/usr/bin/env bash
# Let an adopted Redis start with priority 0: Sentinel does not promote it until redis-guard has checked that
# it has all data. The priority is set in the file, so that the unit keeps its command.
# usage: block-promotion.sh CONFIG
set -euo pipefail

# The last line counts, also against included files
# shellcheck disable=SC2016  # `$` is the last line
sed -E -i --follow-symlinks -e '$a replica-priority 0' -e '/^\s*(replica|slave)-priority\s/Id' "$1"

#!/usr/bin/env bash
# Remove from Redis's append-only files what a power cut has left unfinished.
# Runs before each start. It fails only if a start would destroy data, and not if setpriv or Python does.
# usage: mend-aof.sh [--as USER:GROUP] [DIR [APPENDDIRNAME [APPENDFILENAME]]]
#   --as   the account of Redis; the other arguments are the values of these directives
set -uo pipefail

HERE=$(dirname "${BASH_SOURCE[0]}")
REFUSED=3

AS=()
if [ "${1-}" = --as ]; then
	AS=(/usr/bin/setpriv --reuid="${2%:*}" --regid="${2#*:}" --init-groups)
	shift 2
fi

# The guard's Python
PATH=$HERE/bin:/usr/bin:$PATH "${AS[@]}" python3 -ES "$HERE/redis-repair" mend \
	"${1:-/var/lib/redis}" "${2:-appendonlydir}" "${3:-appendonly.aof}"
[ $? -ne "$REFUSED" ]

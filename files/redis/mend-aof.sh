#!/usr/bin/env bash
# Remove from Redis's append-only files what a power cut has left unfinished.
# Runs before each start, as Redis's user. It fails only if a start would destroy data.
# usage: mend-aof.sh [DIR [APPENDDIRNAME [APPENDFILENAME]]]   the values of these directives of Redis
set -uo pipefail

HERE=$(dirname "${BASH_SOURCE[0]}")
REFUSED=3

# The guard's Python
PATH=$HERE/bin:/usr/bin:$PATH python3 -ES "$HERE/redis-repair" mend \
	"${1:-/var/lib/redis}" "${2:-appendonlydir}" "${3:-appendonly.aof}"
[ $? -ne "$REFUSED" ]

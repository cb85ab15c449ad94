#!/usr/bin/env bash
# Send SIGTERM to each process whose command line begins with a text. A minimal server has no pkill.
# usage: terminate.sh TEXT
set -euo pipefail

for process in /proc/[0-9]*; do
	# A process may exit at any time, or belong to another user
	mapfile -d "" -t words 2>/dev/null <"$process/cmdline" || continue
	if [[ ${words[*]} == "${1:?}"* ]]; then kill "${process#/proc/}" 2>/dev/null || true; fi
done

#!/usr/bin/env bash
# Find a Python for the monitor. To be sourced.

OLDEST_PYTHON=3.11

# monitor_python - print the real path of a Python that is new enough, preferably the system's; fail without one
monitor_python() {
	local name
	for name in python3 python3.{20..11}; do
		if "$name" -I -c "import sys; sys.exit(sys.version_info < (${OLDEST_PYTHON/./, }))" 2>/dev/null; then
			realpath "$(command -v "$name")"
			return
		fi
	done
	return 1
}

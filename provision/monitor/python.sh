#!/usr/bin/env bash
# The Python of the monitor, and its libraries. To be sourced; needs role.sh.

OLDEST_PYTHON=3.11
PIP_OPTIONS=(--quiet --disable-pip-version-check --no-cache-dir --no-deps)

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

# get_libraries VENV COMMAND... - run `install` or `download` of pip for the requirements in PAYLOAD
get_libraries() {
	local sources=() output
	[ -z "$PACKAGE_FOLDER" ] || sources=(--no-index --find-links "$PACKAGE_FOLDER")
	output=$("$1/bin/python" -I -m pip "${@:2}" "${PIP_OPTIONS[@]}" "${sources[@]}" \
		--only-binary=:all: --require-hashes -r "$PAYLOAD/requirements.txt" 2>&1 </dev/null) ||
		die "pip cannot install the monitor's libraries ($(grep '^ERROR' <<<"$output" | tail -n 1));" \
			"without a package index, put them into \`hosts.packages\` (docs/reference/monitor-node.md)"
}

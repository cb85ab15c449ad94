# Helpers for all tests: stubs of commands, and others. To be loaded.

# use_stubs - put a folder for stubs first on the PATH; stubs record their calls in $calls
use_stubs() {
	stubs=$BATS_TEST_TMPDIR/bin
	calls=$BATS_TEST_TMPDIR/calls
	mkdir -p "$stubs"
	touch "$calls"
	PATH=$stubs:$PATH
}

# stub NAME BODY - replace a command by a script that records its call and runs BODY
stub() {
	printf '#!/bin/bash\necho "%s $*" >>"%s"\n%s\n' "$1" "$calls" "$2" >"$stubs/$1"
	chmod +x "$stubs/$1"
}

# refute COMMAND... - fail if it succeeds; `! COMMAND` fails a test only in its last line
refute() {
	if "$@"; then return 1; fi
}

# wait_until COMMAND... - repeat it until it succeeds. The deadline only ends a test that has failed.
wait_until() {
	local deadline=$((SECONDS + 60))
	until "$@"; do
		((SECONDS < deadline)) || return 1
		command sleep 0.02
	done
}

# fast_clock - in scripts, each `sleep` returns at once and counts as a second
fast_clock() {
	# shellcheck disable=SC2329  # scripts call it
	sleep() { SECONDS=$((SECONDS + 1)); }
	export -f sleep
}

# has_ended PID
has_ended() { ! kill -0 "$1" 2>/dev/null; }

# start_program NAME - start a process whose executable has this name, and save its ID in $started_pid
start_program() {
	cp "$(command -v sleep)" "$BATS_TEST_TMPDIR/$1"
	"$BATS_TEST_TMPDIR/$1" 60 3>&- &
	started_pid=$!
	wait_until test "/proc/$started_pid/exe" -ef "$BATS_TEST_TMPDIR/$1"
}

#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154  # stubs
# .ci/job with stubs of Docker and git.

load stubs

setup() {
	unset GITHUB_ACTIONS GITHUB_STEP_SUMMARY IMAGE_FILE
	mkdir -p "$BATS_TEST_TMPDIR/checkout/reports/running"
	cd "$BATS_TEST_DIRNAME/../.." || return
	cp -R --parents .ci provision/common docker/node/rootfs/usr/local/lib/node "$BATS_TEST_TMPDIR/checkout"
	job=$BATS_TEST_TMPDIR/checkout/.ci/job
	use_stubs
	stub git 'echo /checkout/.git'
}

# engine PATTERN STATUS - Docker ends with this status for one command, and succeeds otherwise
engine() {
	stub docker 'case "$*" in '"$1"') exit '"$2"' ;; build*) echo image ;; esac'
}

@test "a failed job keeps its status and its reports, and leaves no container" {
	engine '*job-inside*' 7
	run "$job" weekly 'failover on docker'
	[ "$status" -eq 7 ]
	[ "$(grep '^docker' "$calls" | cut -d ' ' -f 2 | tail -n 4 | xargs)" = 'run stop cp rm' ]
}

@test "a job that times out keeps its reports, and shows the running session" {
	stub docker 'case "$*" in
		*job-inside*) kill -TERM $PPID ;;
		cp*) printf "nox -s guard\ntest_guard.py ..\n" >reports/running/a.log ;;
	esac'
	earlier=$BATS_TEST_TMPDIR/checkout/reports/running/z.log
	touch -d '1 hour ago' "$earlier"
	run "$job" nightly guard
	[ -e "$earlier" ]
	[ "$status" -eq 130 ]
	[[ $output == *$'unfinished: nox -s guard\ntest_guard.py ..\nfailed: the job reached its time limit'* ]]
	[ "${lines[-1]}" = 'failed: a session did not finish; repeat with: nox -s guard' ]
}

@test "on GitHub, each failure is an annotation and a line of the summary" {
	stub docker 'case "$*" in
		*job-inside*) exit 1 ;;
		cp*) echo "unit: 5% lost" >reports/failures.txt ;;
	esac'
	GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=$BATS_TEST_TMPDIR/summary run "$job" checks quick
	[ "${lines[-1]}" = '::error::unit: 5%25 lost' ]
	grep -x '    unit: 5% lost' "$BATS_TEST_TMPDIR/summary"
}

@test "a job that fails before its sessions reports no failures of an earlier job" {
	engine '*job-inside*' 7
	echo earlier >"$BATS_TEST_TMPDIR/checkout/reports/failures.txt"
	touch -d '1 hour ago' "$BATS_TEST_TMPDIR/checkout/reports/failures.txt"
	run "$job" weekly 'web on docker'
	[ "${lines[-1]}" = 'failed: the job ended with status 7; repeat with: .ci/job weekly web\ on\ docker' ]
}

@test "the summary of a step reaches the container" {
	engine none 0
	GITHUB_STEP_SUMMARY=/steps/summary run "$job" weekly failover
	grep -e '--env GITHUB_STEP_SUMMARY --volume /steps/summary:/steps/summary' "$calls"
}

@test "an unknown job is refused before the large image is built" {
	engine '*tests.runner.workflows*' 2
	run "$job" checks failovr
	[ "$status" -eq 2 ]
	refute grep -e '--target job' "$calls"
}

@test "a job takes the saved images, and builds none" {
	stub docker 'if [ "$1" = save ]; then touch "$3"; fi'
	"$job" --save "$BATS_TEST_TMPDIR/images.tar"
	: >"$calls"
	IMAGE_FILE=$BATS_TEST_TMPDIR/images.tar "$job" checks quick
	grep 'redis-ha-ci:job bash .ci/job-inside checks quick$' "$calls"
	refute grep '^docker build' "$calls"
}

@test "a job builds its image if the cache has lost the file" {
	engine none 0
	IMAGE_FILE=$BATS_TEST_TMPDIR/missing.tar "$job" checks quick
	grep -e '--target job' "$calls"
}

@test "a failed build starts no container" {
	engine 'build*' 1
	run "$job" checks quick
	[ "$status $output" = '2 job: cannot build the image redis-ha-ci:python; the reason is above' ]
	refute grep '^docker run' "$calls"
}

@test "without an engine, the message names the ways on" {
	engine version 1
	run "$job" checks
	[ "$status $output" = '2 job: no Docker engine answers this user: start one, or join the group docker' ]
}

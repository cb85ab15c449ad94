#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154  # stubs
# .ci/report-failure with a stub of gh.

load stubs

setup() {
	export GITHUB_SERVER_URL=https://example.org GITHUB_REPOSITORY=team/redis-ha GITHUB_RUN_ID=7 GITHUB_SHA=abc
	report=$BATS_TEST_DIRNAME/../../.ci/report-failure
	use_stubs
}

@test "the first failure opens an issue that links the run" {
	stub gh true
	"$report" nightly
	grep '^gh issue create --title The nightly tests fail .*example.org/team/redis-ha/actions/runs/7 ' "$calls"
}

@test "a further failure is added to the open issue" {
	stub gh '[ "$2" != list ] || echo 12'
	"$report" weekly
	grep '^gh issue comment 12 ' "$calls"
	refute grep 'issue create' "$calls"
}

@test "no second issue is opened if the open ones cannot be listed" {
	stub gh '[ "$2" != list ]'
	run "$report" weekly
	[ "$status" -eq 1 ]
	refute grep 'issue create' "$calls"
}

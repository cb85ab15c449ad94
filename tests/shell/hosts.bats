#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154  # backticks of messages; variables of the helpers
# provision/common/hosts.sh with a test file.

load stubs

hosts() {
	run bash "$BATS_TEST_DIRNAME/../../provision/common/hosts.sh" --file "$BATS_TEST_TMPDIR/hosts" --block "$BATS_TEST_TMPDIR/block" --name "$1"
}

@test "the block in the hosts file is written, replaced and removed" {
	printf '127.0.0.1 localhost\n' >"$BATS_TEST_TMPDIR/hosts"
	printf '10.0.0.1 redis1\n' >"$BATS_TEST_TMPDIR/block"
	hosts default
	[ "$output" = ':: hosts changed' ]
	[ "$(cat "$BATS_TEST_TMPDIR/hosts")" = "127.0.0.1 localhost
# redis-ha default begin
10.0.0.1 redis1
# redis-ha default end" ]
	hosts default
	[ "$output" = ':: hosts ok' ]
	printf '10.0.0.9 redis1\n' >"$BATS_TEST_TMPDIR/block"
	hosts default
	[ "$output" = ':: hosts changed' ]
	[ "$(grep -c redis1 "$BATS_TEST_TMPDIR/hosts")" -eq 1 ]
	: >"$BATS_TEST_TMPDIR/block"
	hosts default
	[ "$(cat "$BATS_TEST_TMPDIR/hosts")" = '127.0.0.1 localhost' ]
}

@test "blocks of other environments are kept" {
	printf '127.0.0.1 localhost\n' >"$BATS_TEST_TMPDIR/hosts"
	printf '10.0.0.1 redis1\n' >"$BATS_TEST_TMPDIR/block"
	hosts one
	hosts two
	: >"$BATS_TEST_TMPDIR/block"
	hosts two
	grep -q '^# redis-ha one begin$' "$BATS_TEST_TMPDIR/hosts"
	refute grep -q 'redis-ha two' "$BATS_TEST_TMPDIR/hosts"
}

@test "a block without its end marker changes nothing" {
	printf '10.0.0.1 redis1\n' >"$BATS_TEST_TMPDIR/block"
	for rest in '' $'# redis-ha one begin\n# redis-ha one end\n'; do
		printf '# redis-ha one begin\n10.0.0.9 redis1\n10.0.0.7 database\n%s' "$rest" >"$BATS_TEST_TMPDIR/hosts"
		before=$(cat "$BATS_TEST_TMPDIR/hosts")
		hosts one
		[ "$status" -eq 2 ]
		[[ $output == *'add the line `# redis-ha one end` after that block' ]]
		[ "$(cat "$BATS_TEST_TMPDIR/hosts")" = "$before" ]
	done
}

@test "markers are found after an editor has added blanks or carriage returns" {
	: >"$BATS_TEST_TMPDIR/block"
	printf '# redis-ha one begin\n10.0.0.9 redis1\n # redis-ha one end \r\n10.0.0.7 database\n' >"$BATS_TEST_TMPDIR/hosts"
	hosts one
	[ "$(cat "$BATS_TEST_TMPDIR/hosts")" = '10.0.0.7 database' ]
}

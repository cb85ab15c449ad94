#!/usr/bin/env bats
# shellcheck disable=SC2016  # variables of stubs
# provision/redis/save-snapshot.sh with a stub of redis-cli. The suite `data_files` has the real one.

load stubs

setup() {
	use_stubs
	cd "$BATS_TEST_TMPDIR" || return
	mkdir data
	printf 'a secret' >password
	stub df 'echo 2048'
}

save() { bash "$BATS_TEST_DIRNAME/../../provision/redis/save-snapshot.sh" data/snapshot password; }

@test "the snapshot is private, and the password is no argument" {
	stub redis-cli '[[ $# == 2 && $REDISCLI_AUTH == "a secret" ]] && echo REDIS >"$2"'
	save
	[ "$(stat -c %a data/snapshot)" = 600 ]
}

@test "a snapshot that would take most of the free space fails, and leaves no file" {
	stub redis-cli 'head -c 1500K /dev/zero >"$2"'
	run save
	[ "$status" -eq 2 ]
	[[ $output == *'half of the 2 MiB that are free in data'* ]]
	[ -z "$(ls data)" ]
}

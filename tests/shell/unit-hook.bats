#!/usr/bin/env bats
# shellcheck disable=SC2154  # variables of bats and of stubs
# files/redis/unit-hook.sh with a stub of `sleep`.

load stubs

setup() {
	use_stubs
	script=$BATS_TEST_DIRNAME/../../files/redis/unit-hook.sh
	export HOOK_FOLDER=$BATS_TEST_TMPDIR/run
	stub sleep true
}

stops() {
	for result; do SERVICE_RESULT=$result bash "$script" after-stop redis; done
	cut -d ' ' -f 2 "$calls" | paste -sd ' '
}

@test "only repeated failures wait, and a clean stop ends the series" {
	[ "$(stops signal signal exit-code exit-code exit-code success signal)" = "0 0 1 2.5 2.5 0" ]
}

@test "failures of long ago do not count" {
	mkdir "$HOOK_FOLDER"
	echo '-100 9' >"$HOOK_FOLDER/redis.failures"
	[ "$(stops signal)" = 0 ]
}

@test "only a missing locale is replaced, for one start" {
	env -u LC_ALL -u LC_COLLATE LANG=C.UTF-8 LC_TIME=xx_XX bash "$script" before-start redis
	[ ! -e "$HOOK_FOLDER/redis.env" ]
	env -u LC_ALL -u LC_COLLATE LANG=xx_XX.UTF-8 bash "$script" before-start redis
	[ "$(cat "$HOOK_FOLDER/redis.env")" = LC_ALL=C ]
	bash "$script" after-stop redis
	[ ! -e "$HOOK_FOLDER/redis.env" ]
}

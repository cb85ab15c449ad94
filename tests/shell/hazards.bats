#!/usr/bin/env bats
# shellcheck disable=SC2016  # variables of stubs
# provision/redis/hazards.sh with stubs. The suites `valkey` and `server_shapes` have real machines.

load stubs

setup() {
	use_stubs
	export HAZARDS_ROOT=$BATS_TEST_TMPDIR
	stub systemctl 'echo 7'
	stub setpriv true
}

hazards() { bash "$BATS_TEST_DIRNAME/../../provision/redis/hazards.sh" redis guard redis:redis "${1-/data}"; }

@test "the cause of an unwritable folder is the sandbox, or else its permissions" {
	stub setpriv '[[ $5 == */proc/7/root/data ]] && echo "$5"'
	[ "$(hazards)" = "sandbox /data" ]
	stub setpriv 'echo "$5"'
	[ "$(hazards)" = "denied /data" ]
}

@test "the guard of 0.2 needs no writable folder" {
	stub setpriv 'echo "$5"'
	mkdir -p "$HAZARDS_ROOT/proc/7"
	printf '%s\0' bash /usr/local/lib/redis-ha/guard.sh >"$HAZARDS_ROOT/proc/7/cmdline"
	[ -z "$(hazards)" ]
	printf '%s\0' python3 /usr/local/lib/redis-ha/redis-guard >"$HAZARDS_ROOT/proc/7/cmdline"
	[ "$(hazards)" = "denied /data" ]
}

@test "a folder that has lost its link is reported, and a deleted one is not" {
	cd "$HAZARDS_ROOT"
	mkdir -p proc/7 disk
	ln -s "$PWD/disk" proc/7/cwd
	[ -z "$(hazards "$PWD/disk")" ]
	[ "$(hazards "$PWD/link")" = "moved $PWD/disk" ]
	rmdir disk
	[ -z "$(hazards "$PWD/link")" ]
}

#!/usr/bin/env bats
# files/redis/check-config.sh. The suite `server_shapes` has it in real units.

setup() { cd "$BATS_TEST_TMPDIR" || return; }

# check SERVER LINE...
check() {
	printf '%s\n' "${@:2}" >a.conf
	bash "$BATS_TEST_DIRNAME/../../files/redis/check-config.sh" "$1" a.conf
}

@test "an empty file is refused" {
	run check Sentinel
	[ "$status" -eq 1 ]
	[ "$output" = "Sentinel must not start: a.conf has lost its address" ]
}

@test "a file that leaves the default user open is refused" {
	for line in '# requirepass a' 'requirepass ""' 'user default on nopass ~* +@all' 'user app on #ab'; do
		[ "$(check Sentinel 'bind ::1' "$line")" = "Sentinel must not start: a.conf has lost its logins" ]
	done
}

@test "each kind of login is enough, also in an included file" {
	echo 'requirepass a' >logins.conf
	for line in 'requirepass "a b"' ' REQUIREPASS a' 'user default on sanitize-payload #ab ~*' \
		'user default off' 'aclfile "/a"' 'include "logins.conf"' 'include log*.conf'; do
		check Sentinel 'bind ::1' "$line"
	done
}

@test "Redis also needs its data folder" {
	[ "$(check Redis 'bind ::1' 'requirepass a')" = "Redis must not start: a.conf has lost its data folder" ]
	check Redis 'bind ::1' 'requirepass a' 'dir "/srv"'
}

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
	for line in '# requirepass a' 'requirepass ""' "requirepass ''" 'user default on nopass ~* +@all' 'user app on #ab'; do
		[ "$(check Sentinel 'bind ::1' "$line")" = "Sentinel must not start: a.conf has lost its logins" ]
	done
}

@test "each kind of login is enough, also in an included file" {
	echo 'requirepass a' >logins.conf
	for line in 'requirepass "a b"' "requirepass 'a'" ' REQUIREPASS a' 'user default on sanitize-payload #ab ~*' \
		'user default off' 'aclfile "/a"' 'include "logins.conf"' 'include log*.conf'; do
		check Sentinel 'bind ::1' "$line"
	done
}

@test "Redis also needs its data folder" {
	[ "$(check Redis 'bind ::1' 'requirepass a')" = "Redis must not start: a.conf has lost its data folder" ]
}

@test "Redis does not start with a file that has lost its end" {
	local start=('bind ::1' 'requirepass a' 'dir "/srv"')
	for line in '' 'min-replicas-to-write 1' 'appendonly yes'; do
		[ "$(check Redis "${start[@]}" "$line")" = "Redis must not start: a.conf has lost its durability" ]
	done
	check Redis "${start[@]}" 'min-replicas-to-write 0' 'appendonly no'
}

@test "a wildcard include does not turn the check off" {
	echo 'maxclients 9' >more.conf
	for pattern in 'mo*.conf' 'none*.conf'; do
		[ "$(check Sentinel 'bind ::1' "include $pattern")" = "Sentinel must not start: a.conf has lost its logins" ]
	done
}

@test "nested includes count, also in a loop" {
	echo "include 'inner file.conf'" >outer.conf
	printf 'bind ::1\ninclude outer.conf\n' >'inner file.conf'
	check Sentinel 'requirepass a' 'include outer.conf'
}

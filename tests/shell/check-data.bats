#!/usr/bin/env bats
# shellcheck disable=SC2154  # variables of bats
# files/redis/check-data.sh with test files.

setup() {
	folder=$BATS_TEST_TMPDIR/data
	config=$BATS_TEST_TMPDIR/redis.conf
	notes=$BATS_TEST_TMPDIR/notes
	mkdir -p "$folder/appendonlydir"
	printf 'dir "%s"\nappendonly yes\n' "$folder" >"$config"
	echo 'file a seq 1 type b' >"$folder/appendonlydir/appendonly.aof.manifest"
	echo 'time=1766100000 role=master synced=yes keys=12 by_hand=   ' >"$notes"
}

check() {
	run bash "$BATS_TEST_DIRNAME/../../files/redis/check-data.sh" "$config" "$notes" "$@"
}

refused() {
	[ "$status" -eq 1 ]
	[[ $output == "this master had 12 keys on 2025-12-18 23:20:00 UTC, and $1 is missing: is its disk mounted?"* ]]
}

@test "a master with its data starts" {
	check echo started
	[ "$status" -eq 0 ]
	[ "$output" = started ]
}

@test "a master whose data are missing does not start" {
	rm -r "$folder/appendonlydir"
	check echo started
	refused "$folder/appendonlydir/appendonly.aof.manifest"
}

@test "with appendonly on, a snapshot does not replace a missing append-only file" {
	rm -r "$folder/appendonlydir"
	echo REDIS0011 >"$folder/dump.rdb"
	check
	refused "$folder/appendonlydir/appendonly.aof.manifest"
}

@test "a master does not start if a directive names another, empty folder" {
	echo 'appenddirname aof' >>"$config"
	check
	refused "$folder/aof/appendonly.aof.manifest"
}

@test "a replica without data starts" {
	rm -r "$folder/appendonlydir"
	echo 'replicaof 10.0.0.2 6379' >>"$config"
	check
	[ "$status" -eq 0 ]
}

@test "a master that never had data starts" {
	rm -r "$folder/appendonlydir"
	for text in '' 'time= role= keys=' 'time=1766100000 role=master keys=0 '; do
		echo "$text" >"$notes"
		check
		[ "$status" -eq 0 ]
	done
	rm "$notes"
	check
	[ "$status" -eq 0 ]
}

@test "the folder may be set in an included file" {
	printf 'dir /elsewhere' >"$BATS_TEST_TMPDIR/more.conf"
	echo "include \"$BATS_TEST_TMPDIR/m*.conf\"" >>"$config"
	check
	refused /elsewhere/appendonlydir/appendonly.aof.manifest
}

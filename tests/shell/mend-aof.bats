#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154  # formats of printf; variables of bats
# files/redis/mend-aof.sh with test files.

load stubs

# The files as a node has them
setup_file() {
	cp "$BATS_TEST_DIRNAME"/../../files/redis/{mend-aof.sh,redis-repair} "$BATS_FILE_TMPDIR"
	mkdir "$BATS_FILE_TMPDIR/redis_repair"
	cp "$BATS_TEST_DIRNAME"/../../redis_ha/backup/{aof,leftovers,repair,transactions}.py "$BATS_FILE_TMPDIR/redis_repair"
}

# aof TEXT - create an append-only folder whose last file has this text, which is a format of printf
aof() {
	aof=$BATS_TEST_TMPDIR/data/appendonlydir
	mkdir -p "$aof"
	printf 'base\0' >"$aof/a.2.base.rdb"
	printf '*1\r\n$4\r\nPING\r\n' >"$aof/a.3.incr.aof"
	printf 'file a.2.base.rdb seq 2 type b\nfile a.3.incr.aof seq 3 type i\nfile a.4.incr.aof seq 4 type i startoffset 9\n' >"$aof/appendonly.aof.manifest"
	# shellcheck disable=SC2059  # the text is a format
	printf "$1" >"$aof/a.4.incr.aof"
}

mend() {
	run bash "$BATS_FILE_TMPDIR/mend-aof.sh" "$BATS_TEST_TMPDIR/data"
	[ "$status" -eq 0 ]
}

@test "only zeros at the end of the last append-only file are removed" {
	aof '$3\r\na\0b\r\n'
	cp -R "$aof" "$BATS_TEST_TMPDIR/before"
	head -c 5000 /dev/zero >>"$aof/a.4.incr.aof"
	mend
	[ "$output" = 'removed 5000 zeros from the end of a.4.incr.aof: a power loss had interrupted its last write' ]
	diff -r "$BATS_TEST_TMPDIR/before" "$aof"
}

@test "an append-only file without zeros at the end is not changed" {
	for text in '$1\r\na\r\n' '$9\r\nhalf' ''; do
		aof "$text"
		touch -d '2 hours ago' "$aof"/*
		mend
		[ -z "$output" ]
		[ -z "$(find "$aof" -mmin -60 -type f)" ]
	done
}

@test "without an append-only file, nothing happens" {
	mend
	[ -z "$output" ]
}

@test "files with other names are repaired, also those that the manifest quotes" {
	folder="$BATS_TEST_TMPDIR/data/my files"
	mkdir -p "$folder"
	for entry in 'shop.aof|shop.aof.1.incr.aof' 'a "b" \ ä|"a \"b\" \\ \xc3\xa4.1.incr.aof"'; do
		name=${entry%|*}
		printf 'file %s seq 1 type i\n' "${entry#*|}" >"$folder/$name.manifest"
		printf 'text\0\0' >"$folder/$name.1.incr.aof"
		run bash "$BATS_FILE_TMPDIR/mend-aof.sh" "$BATS_TEST_TMPDIR/data" 'my files' "$name"
		[ "$status" -eq 0 ]
		printf text | cmp - "$folder/$name.1.incr.aof"
	done
}

@test "an unfinished transaction before the zeros is cut, and saved" {
	aof '*1\r\n$4\r\nPING\r\n*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDE\0\0'
	mend
	[[ ${lines[1]} == 'removed 25 bytes of a transaction'* ]]
	printf '*1\r\n$4\r\nPING\r\n' | cmp - "$aof/a.4.incr.aof"
	printf '*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDE' | cmp - "$aof"/a.4.incr.aof.*.cut
}

@test "a gap whose end is unclear keeps Redis from starting" {
	aof '*1\r\n$5\r\nMULTI\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n*1\r\n$4\r\nPING\r\n*1\r\n$5\r\nMULTI\r\n'
	run bash "$BATS_FILE_TMPDIR/mend-aof.sh" "$BATS_TEST_TMPDIR/data"
	[ "$status" -eq 1 ]
	[[ $output == "Redis must not start: $aof/a.4.incr.aof has half a transaction at byte 0, "* ]]
}

@test "a failure of the repair does not" {
	aof ''
	rm "$aof/a.3.incr.aof"
	mend
	[[ $output == 'cannot repair the append-only files: '*a.3.incr.aof* ]]
	cp "$BATS_FILE_TMPDIR/mend-aof.sh" "$BATS_TEST_TMPDIR"
	bash "$BATS_TEST_TMPDIR/mend-aof.sh" "$BATS_TEST_TMPDIR/data"
}

@test "a failure of setpriv does not either" {
	aof 'text\0'
	run bash "$BATS_FILE_TMPDIR/mend-aof.sh" --as no-such-user:no-such-group "$BATS_TEST_TMPDIR/data"
	[ "$status" -eq 0 ]
	[[ $output == setpriv:* ]]
	printf 'text\0' | cmp - "$aof/a.4.incr.aof"
}

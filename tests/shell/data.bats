#!/usr/bin/env bats
# provision/redis/keep-data.sh, load-snapshot.sh and load-aof.sh in a test folder.

setup() {
	LC_ALL=C
	root="$BATS_TEST_TMPDIR/a node"
	data=$root/var/lib/redis
	mkdir -p "$data/appendonlydir" "$data/vendor-1"
	echo file >"$data/appendonlydir/appendonly.aof.manifest"
	echo keys >"$data/dump.rdb"
	today=2026-03-04
	# shellcheck disable=SC2329  # the script calls it
	date() { command date -d '2026-03-04 12:00' "$@"; }
	export -f date
	PATH=$BATS_TEST_TMPDIR/stubs:$PATH
}

script() {
	run bash "$BATS_TEST_DIRNAME/../../provision/redis/$1.sh" --root "$root" "${@:2}"
}

keep_data() { script keep-data --name "${FOLDER:-appendonlydir}" --name dump.rdb "$@"; }

@test "old data are renamed, with the date in their names" {
	keep_data
	[ "$status" -eq 0 ]
	[ -e "$data/appendonlydir.replaced-$today/appendonly.aof.manifest" ]
	[ "$(cat "$data/dump.rdb.replaced-$today")" = keys ]
	[ ! -e "$data/appendonlydir" ]
	[ -e "$data/vendor-1" ]
	[[ $output == "its old data are saved: "*"$data/appendonlydir.replaced-$today"* ]]
}

@test "a copy leaves the data where Redis loads them" {
	keep_data --copy yes
	[ "$status" -eq 0 ]
	echo later >"$data/dump.rdb"
	[ "$(cat "$data/dump.rdb.replaced-$today")" = keys ]
	diff -r "$data/appendonlydir" "$data/appendonlydir.replaced-$today"
}

@test "data that were saved on the same day are not overwritten" {
	mkdir "$data/appendonlydir.replaced-$today"
	keep_data
	[ "$status" -eq 0 ]
	[ -z "$(ls "$data/appendonlydir.replaced-$today")" ]
	[ "$(find "$data" -name 'appendonlydir.replaced-*' | wc -l)" -eq 2 ]
}

@test "a symbolic link to the renamed folder is removed" {
	ln -s appendonlydir "$data/append"
	FOLDER=append keep_data
	[ "$status" -eq 0 ]
	[ ! -L "$data/append" ]
	[ -e "$data/appendonlydir.replaced-$today/appendonly.aof.manifest" ]
}

@test "the data of another instance keep their names" {
	mkdir "$data/shop-aof"
	touch "$data"/{dump-shop.rdb,shop.aof,shop-aof/appendonly.aof.manifest}
	ln -s /missing "$data/shop-link"
	keep_data
	[ "$status" -eq 0 ]
	[ "$(cd "$data" && echo *shop*)" = 'dump-shop.rdb shop-aof shop-link shop.aof' ]
}

@test "without enough disk space, old data are not saved, and a message says so" {
	mkdir "$BATS_TEST_TMPDIR/stubs"
	printf '#!/bin/sh\necho Avail\necho 0\n' >"$BATS_TEST_TMPDIR/stubs/df"
	chmod +x "$BATS_TEST_TMPDIR/stubs/df"
	keep_data
	[ "$status" -eq 0 ]
	[[ $output == "its old data are not saved: $data has no room"* ]]
	keep_data --without-room fail
	[ "$status" -ne 0 ]
	[ -e "$data/dump.rdb" ]
}

@test "a snapshot becomes the base of a new append-only file, and is not changed" {
	script load-snapshot --snapshot dump.rdb --folder append --file own.aof
	[ "$status" -eq 0 ]
	[ "$(cat "$data/append/own.aof.1.base.rdb")" = keys ]
	[ "$(cat "$data/append/own.aof.manifest")" = "file own.aof.1.base.rdb seq 1 type b" ]
	[ "$(cat "$data/dump.rdb")" = keys ]
}

@test "append-only files with data are never replaced" {
	echo writes >"$data/appendonlydir/appendonly.aof.1.incr.aof"
	mkdir "$data/restore"
	for call in 'load-snapshot --snapshot dump.rdb' 'load-aof --from restore --manifest /dev/null'; do
		# shellcheck disable=SC2086  # several words
		script $call --folder appendonlydir --file appendonly.aof
		[ "$status" -eq 2 ]
		[[ $output == *"appendonlydir has data"* ]]
		[ "$(cat "$data/appendonlydir/appendonly.aof.1.incr.aof")" = writes ]
	done
}

@test "a snapshot that cannot be copied changes nothing" {
	script load-snapshot --snapshot other.rdb --folder appendonlydir --file appendonly.aof
	[ "$status" -eq 2 ]
	[[ $output == *"cannot copy $data/other.rdb"* ]]
	[ "$(cat "$data/appendonlydir/appendonly.aof.manifest")" = file ]
	[ ! -e "$data/appendonlydir.new" ]
}

@test "append-only files from elsewhere get the names that Redis expects" {
	mkdir "$data/restore"
	echo commands >"$data/restore/old.aof"
	echo "file old.aof seq 1 type b" >"$BATS_TEST_TMPDIR/manifest"
	script load-aof --from restore --manifest "$BATS_TEST_TMPDIR/manifest" --folder append --file own.aof
	[ "$status" -eq 0 ]
	[ "$(cat "$data/append/old.aof")" = commands ]
	[ "$(cat "$data/append/own.aof.manifest")" = "file old.aof seq 1 type b" ]
	[ ! -e "$data/restore" ]
	script load-aof --from restore --manifest "$BATS_TEST_TMPDIR/manifest" --folder append --file own.aof
	[ "$status" -eq 2 ]
	[[ $output == "load-aof.sh: cannot write $data/restore: "* ]]
	[ -e "$data/append/old.aof" ]
}

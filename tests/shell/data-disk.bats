#!/usr/bin/env bats
# shellcheck disable=SC2154,SC2016  # variables of bats and of stubs
# files/redis/data-disk.sh with stubs for the mounts. The suite `server_shapes` has real ones.

load stubs

setup() {
	use_stubs
	script=$BATS_TEST_DIRNAME/../../files/redis/data-disk.sh
	export UNIT_FOLDER=$BATS_TEST_TMPDIR/units PROC=$BATS_TEST_TMPDIR/proc
	stub findmnt 'printf "%s\n" / none /srv/disk/ /var/lib/red'
	stub mountpoint 'exit 32'
	stub systemctl 'echo 0'
}

@test "other disks do not matter" {
	bash "$script" require /var/lib/redis guard
	[ -z "$(bash "$script" report /var/lib/redis redis)" ]
}

@test "a missing disk refuses the start until it is mounted" {
	run bash "$script" require /srv/disk/redis guard
	[ "$status" -eq 1 ]
	[ "$output" = "Redis must not start: the data disk is not mounted at /srv/disk" ]
	stub mountpoint 'exit 0'
	bash "$script" require /srv/disk/redis guard
}

@test "a mount point that only the sandbox has is not the disk" {
	stub mountpoint 'exit 0'
	stub findmnt '[[ $1 == --fstab ]] && echo /var/lib/redis'
	run bash "$script" require /var/lib/redis guard
	[ "$status" -eq 1 ]
}

@test "the guard restarts only if it sees another folder than the machine" {
	stub mountpoint 'exit 0'
	stub systemctl 'if [[ $1 == show ]]; then echo 7; else echo "$*"; fi'
	mkdir -p "$PROC/7/root/srv/disk"
	[ -z "$(bash "$script" require /srv/disk guard)" ] # process 1 cannot be read, which proves nothing
	mkdir -p "$PROC/1/root/srv/disk"
	[ "$(bash "$script" require /srv/disk guard)" = "try-restart --no-block guard" ]
	rm -r "$PROC/7"
	ln -s 1 "$PROC/7"
	[ -z "$(bash "$script" require /srv/disk guard)" ]
}

@test "a link to the disk counts" {
	ln -s /srv/disk/redis "$BATS_TEST_TMPDIR/data"
	[ "$(bash "$script" report "$BATS_TEST_TMPDIR/data" redis)" = "unmounted /srv/disk" ]
}

@test "an enabled mount unit counts" {
	mkdir -p "$UNIT_FOLDER/multi-user.target.wants"
	printf '[Mount]\nWhere=/data\n' >"$UNIT_FOLDER/multi-user.target.wants/data.mount"
	[ "$(bash "$script" report /data redis)" = "unmounted /data" ]
}

@test "an enabled automount unit counts" {
	mkdir -p "$UNIT_FOLDER/local-fs.target.wants"
	printf '[Automount]\nWhere=/my data\n' >"$UNIT_FOLDER/local-fs.target.wants/data.automount"
	[ "$(bash "$script" report '/my data/redis' redis)" = "unmounted /my data" ]
}

@test "fstab may name the disk through a link, or with a doubled slash" {
	ln -s /srv "$BATS_TEST_TMPDIR/link"
	for target in "$BATS_TEST_TMPDIR/link/disk" /srv//disk; do
		stub findmnt "echo $target /dev/sdb nofail"
		[ "$(bash "$script" report /srv/disk/redis redis)" = "unmounted /srv/disk" ]
	done
}

@test "a bind mount needs the disk of its source, and has to show that disk" {
	stub findmnt 'printf "%s\n" "/srv/disk /dev/sdb nofail" "/data /srv/disk/redis nofail,bind"'
	stub mountpoint '[ "$2" = /data/ ]'
	[ "$(bash "$script" report /data redis)" = "unmounted /srv/disk" ]
	stub mountpoint true
	mkdir -p "$PROC"/1/root/{data,srv/disk/redis}
	[ "$(bash "$script" report /data redis)" = "unmounted /data" ]
	rmdir "$PROC/1/root/data"
	ln -s srv/disk/redis "$PROC/1/root/data"
	[ -z "$(bash "$script" report /data redis)" ]
}

#!/usr/bin/env bats
# shellcheck disable=SC2016  # variables of other shells
# provision/redis/valkey.sh with the real dpkg in a folder. The suite `valkey` has the real packages.

setup() {
	cd "$BATS_TEST_TMPDIR" || return
	mkdir -p package/DEBIAN root/var/lib/{dpkg,redis}
	printf '%s\n' 'Package: redis-tools' 'Version: 1' 'Architecture: all' 'Maintainer: a' 'Description: a' >package/DEBIAN/control
	printf '#!/bin/sh\n[ "$1" != purge ] || rmdir %s\n' "$PWD/root/var/lib/redis" >package/DEBIAN/postrm
	chmod -R 755 package
	dpkg-deb --build package tools.deb >/dev/null
}

install_and_purge() {
	local options=(--root="$PWD/root" --log=/dev/null --force-not-root --force-script-chrootless --force-bad-path)
	HOME=$PWD dpkg "${options[@]}" --install tools.deb
	HOME=$PWD dpkg "${options[@]}" --purge redis-tools
}

prevent_purge() {
	bash -euc '. "$1/common/role.sh"; . "$1/redis/valkey.sh"; parse_role --root "$2"; prevent_purge' - \
		"$BATS_TEST_DIRNAME/../../provision" "$PWD/root"
}

@test "a purge of redis-tools deletes the folder, unless dpkg has our option" {
	install_and_purge
	[ ! -e root/var/lib/redis ]
	mkdir root/var/lib/redis
	[[ $(prevent_purge) == *'dpkg changed'* ]]
	[[ $(prevent_purge) == *'dpkg ok'* ]]
	sed "s|/var/lib/dpkg|$PWD/root&|" root/etc/dpkg/dpkg.cfg.d/keep-valkey-data >.dpkg.cfg
	install_and_purge
	[ -d root/var/lib/redis ]
}

#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2030,SC2031,SC2154  # stubs, a subshell for each test
# Installation and upgrade on other distributions, with the output that recorded/record.sh has saved.
# bats file_tags=slow

load stubs
load nodes

setup() {
	create_node
	project
	mkdir -p "$machine"/{usr/bin,etc/systemd/system}
	sed -i "s#=/usr/bin#=$machine/usr/bin#" "$project/common/product.sh"
	for name in id chown; do stub "$name" 'exit 0'; done
	systemd
}

# install_on SYSTEM PROGRAM... - run the installation; each call of these programs must be the next recorded one
install_on() {
	export RECORD=$BATS_TEST_TMPDIR/record
	cp "$BATS_TEST_DIRNAME/recorded/$1.txt" "$RECORD"
	for name in "${@:2}"; do
		stub "$name" '
			[ "$(sed 1q "$RECORD")" = "\$ ${0##*/} $*" ] || exit 99
			status=$(sed -n "/^= /{s///p;q}" "$RECORD")
			sed "1d; /^= /Q" "$RECORD"
			sed -i "1,/^= /d" "$RECORD"
			exit "$status"'
	done
	limit_path id chown systemctl "${@:2}"
	for tool in awk find grep install ln mv sed; do ln -sf "$(command -v "$tool")" "$limited"; done
	PATH=$limited run bash "$project/redis/1-provision.sh"
}

# finds_upgrade LINE - check that the installation has succeeded, and that a newer version is found
finds_upgrade() {
	[ "$status ${lines[0]}" = '0 :: packages changed' ]
	PATH=$limited run bash "$project/redis/upgrade.sh" --check --process redis=redis.service
	grep -Fx "package $1" <<<"$output"
	[ ! -s "$RECORD" ]
}

@test "Ubuntu 24.04 gets Redis 7.0" {
	install_on ubuntu-24.04 apt-get dpkg-query
	finds_upgrade 'redis-server 5:7.0.15-1build2 5:7.0.15-1ubuntu0.24.04.1'
}

@test "Enterprise Linux 8 is refused before its old Redis is installed" {
	install_on el8 dnf rpm
	[ "$status" -eq 2 ]
	[[ $output == *'only Redis 5.0.3; add one that has, such as EPEL' ]]
	refute grep -q install "$calls"
}

@test "Enterprise Linux 8 gets Valkey from EPEL" {
	install_on el8-epel dnf rpm
	finds_upgrade 'valkey 8.0.2-1 8.0.3-1'
}

@test "Enterprise Linux 9 gets Redis 7.2 from its module, not 6.2" {
	install_on el9 dnf rpm
	finds_upgrade 'redis 7.2.7-1 7.2.8-1'
	[ -s "$machine/etc/systemd/system/redis-sentinel@.service" ]
}

@test "Enterprise Linux 10 gets Valkey with the programs and units of Redis" {
	install_on el10 dnf rpm
	finds_upgrade 'valkey 8.0.2-1 8.0.3-1'
	[ "$(readlink "$machine/usr/bin/redis-server")" = valkey-server ]
	grep -q '^ExecStart=.*/redis-sentinel .*/sentinel-%i.conf ' "$machine/etc/systemd/system/redis-sentinel@.service"
}

@test "Enterprise Linux: --check enables no module stream" {
	limit_path dnf rpm id
	PATH=$limited run bash "$project/redis/1-provision.sh" --check
	[ "${lines[0]}" = ':: packages due' ]
	refute grep -q '^dnf' "$calls"
}

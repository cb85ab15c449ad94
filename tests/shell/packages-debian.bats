#!/usr/bin/env bats
# shellcheck disable=SC1090,SC1091,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/common/packages.sh on Debian with stubs of apt and dpkg.
# bats file_tags=slow

load stubs
load nodes
load packages

setup() {
	create_node
}

@test "Debian: only missing packages are installed; a second run changes nothing" {
	debian
	touch "$installed/redis-tools"
	packages
	run install_packages redis-server redis-tools
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages changed' ]
	grep -q '^apt-get .* update$' "$calls"
	grep -q '^apt-get .* install --no-install-recommends redis-server$' "$calls"
	: >"$calls"
	run install_packages redis-server redis-tools
	[ "$output" = ':: packages ok' ]
	refute grep -q apt-get "$calls"
}

@test "Debian: package lists are fetched only if they are older than an hour" {
	debian
	packages
	mkdir "$LISTS"
	run install_packages redis-server
	[ "$output" = ':: packages changed' ]
	refute grep -q 'update$' "$calls"
	touch -d '2 hours ago' "$LISTS"
	run install_packages redis-tools
	[ "$output" = ':: packages changed' ]
	grep -q '^apt-get .* update$' "$calls"
}

@test "Debian: if the installation fails with recent package lists, they are fetched and it is repeated" {
	debian
	stub apt-get '
		case "$*" in
		*update) touch '"$BATS_TEST_TMPDIR"'/fetched ;;
		*) [ -e '"$BATS_TEST_TMPDIR"'/fetched ] && touch '"$installed"'/redis-server ;;
		esac'
	packages
	mkdir "$LISTS"
	run install_packages redis-server
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages changed' ]
	[ "$(grep -c '^apt-get' "$calls")" -eq 3 ]
	[ ! -e "$policy" ]
}

@test "Debian: packages that are required are only downloaded, and a failure says what to do" {
	debian
	packages
	run require_packages redis-server
	[ "$status" -eq 0 ]
	[ "$(grep '^apt-get .* install ' "$calls" | grep -vc -e --download-only)" -eq 0 ]
	stub apt-get '[[ $* == *update ]] || { printf "E: Failed to fetch a.deb\nE: Unable\n" >&2; exit 100; }'
	run require_packages redis-server
	[ "$status" -eq 2 ]
	[[ $output == *'the packages redis-server (Failed to fetch a.deb); '*hosts.packages* ]]
}

@test "Debian: --check reports missing packages as due, and changes nothing" {
	debian
	touch "$installed/redis-tools"
	packages
	CHECK=yes
	run install_packages redis-server redis-tools
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages due' ]
	run install_packages redis-tools
	[ "$output" = ':: packages ok' ]
	refute grep -q apt-get "$calls"
	[ ! -e "$policy" ]
}

@test "Debian: an interrupted installation is completed first, without questions" {
	debian
	stub dpkg 'rm -r '"$BATS_TEST_TMPDIR/updates"
	packages
	mkdir "$JOURNAL"
	touch "$JOURNAL/0001"
	run install_packages redis-server
	[ "$status" -eq 0 ]
	[ "$(grep -n '^dpkg ' "$calls")" = '2:dpkg --force-confdef --force-confold --configure -a' ]
	grep -q '^apt-get .* install .*redis-server$' "$calls"
	: >"$calls"
	run install_packages redis-tools
	[ "$status" -eq 0 ]
	refute grep -q '^dpkg ' "$calls"
}

@test "Debian: the policy-rc.d of a killed run is removed" {
	debian
	printf '#!/bin/sh\n# redis-ha\nexit 101\n' >"$policy"
	packages
	run install_packages redis-server
	[ "$status" -eq 0 ]
	[ ! -e "$policy" ]
}

@test "Debian: new services are not started, and policy-rc.d is removed afterwards" {
	debian
	packages
	run install_packages redis-server
	[ "$status" -eq 0 ]
	grep -q '^policy 101$' "$calls"
	[ ! -e "$policy" ]
}

@test "Debian: an administrator's policy-rc.d is kept" {
	debian
	printf '#!/bin/sh\nexit 104\n' >"$policy"
	chmod 755 "$policy"
	packages
	run install_packages redis-server
	[ "$status" -eq 0 ]
	grep -q '^policy 104$' "$calls"
	[ "$(cat "$policy")" = $'#!/bin/sh\nexit 104' ]
}

@test "Debian: a failed installation prints the end of apt's output, and policy-rc.d is removed" {
	debian
	stub apt-get '[[ $* != *" install "* ]] || { for n in {1..40}; do echo "line $n"; done; exit 100; }'
	packages
	run install_packages redis-server
	[ "$status" -eq 2 ]
	[[ ${lines[-1]} == *': failed: apt_get '*' redis-server' ]]
	[ "${lines[-2]}" = 'line 40' ]
	[ "${#lines[@]}" -eq 16 ]
	[ ! -e "$policy" ]
	refute grep -q '^:: packages' <<<"$output"
}

@test "Debian: newer versions are listed, and not installed" {
	newer_debian
	packages
	run newer_packages redis-tools redis-server redis-sentinel
	[ "$status" -eq 0 ]
	[ "$output" = $'redis-tools 1.0 2.0\nredis-server 1.0 2.0' ]
	grep -q '^apt-get .*Error-Mode=any update$' "$calls"
	[ "$(cat "$installed/redis-server")" = 'install installed 1.0' ]
}

@test "Debian: an upgrade changes only installed packages, without questions, and starts no service" {
	newer_debian
	packages
	run upgrade_packages redis-tools redis-server redis-sentinel
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages changed' ]
	grep -q -- '--force-confold -qq --only-upgrade --no-install-recommends --no-remove install redis-tools redis-server$' "$calls"
	grep -q '^policy 101$' "$calls"
	[ ! -e "$policy" ]
	run upgrade_packages redis-tools redis-server redis-sentinel
	[ "$output" = ':: packages ok' ]
	run newer_packages redis-tools redis-server redis-sentinel
	[ -z "$output" ]
}

@test "Debian: a package on hold is not upgraded" {
	newer_debian
	echo 'hold installed 1.0' >"$installed/redis-server"
	packages
	run newer_packages redis-server redis-tools
	[ "$output" = 'redis-tools 1.0 2.0' ]
	run upgrade_packages redis-server
	[ "$output" = ':: packages ok' ]
	[ "$(cat "$installed/redis-server")" = 'hold installed 1.0' ]
}

@test "Debian: an interrupted upgrade is completed" {
	newer_debian
	echo 'install half-configured 2.0' >"$installed/redis-server"
	packages
	run newer_packages redis-server
	[ "$output" = 'redis-server unfinished 2.0' ]
	run upgrade_packages redis-server
	[ "$output" = ':: packages changed' ]
}

@test "Debian: package lists that cannot be fetched are an error" {
	newer_debian
	stub apt-get 'echo "E: Failed to fetch"; exit 100'
	packages
	run newer_packages redis-server
	[ "$status" -eq 2 ]
	[ "${lines[0]}" = 'E: Failed to fetch' ]
}

@test "Debian: newer packages that would remove others are refused, with the way on" {
	newer_debian
	stub apt-get '[ "$1" = -s ] || exit 0; echo "E: Packages need to be removed but remove is disabled." >&2; exit 100'
	packages
	run newer_packages redis-server
	[ "$status" -eq 2 ]
	[[ $output == *'would remove others, '*'upgrade its whole system'* ]]
	[ "${#lines[@]}" -eq 1 ]
}

@test "Debian: the installation waits for another package manager, which may still start services" {
	debian
	packages
	stub lslocks "[ -e $running/ended ] || echo 7 apt-get $machine/var/lib/apt/lists/lock"
	stub sleep "[ ! -e $policy ] && touch $running/ended"
	PACKAGE_WAIT_S=0 run install_packages redis-server
	[[ $output == *'apt-get (process 7) still holds the package lock'* ]]
	run install_packages redis-server
	[ "$output" = ':: packages changed' ]
	[ -e "$running/ended" ]
}

@test "Debian: with a folder of packages no lists are fetched, and an empty one is named" {
	debian
	packages
	PACKAGE_FOLDER=$payload
	run install_packages redis-server
	[[ $output == *"$payload has no .deb files"* ]]
	touch "$payload/redis.deb"
	run install_packages redis-server
	grep -q -- "--with-source=$payload/redis.deb .* install " "$calls"
	refute grep -q 'update$' "$calls"
}

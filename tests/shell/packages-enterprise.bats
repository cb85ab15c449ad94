#!/usr/bin/env bats
# shellcheck disable=SC1090,SC1091,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/common/packages.sh on Enterprise Linux with stubs of dnf and rpm.

load stubs
load nodes
load packages

setup() {
	create_node
}

@test "Enterprise Linux: only missing packages are installed; a second run changes nothing" {
	stub rpm 'name=${*: -1}; if [[ -e '"$installed"'/$name ]]; then echo "$name"; else echo "package $name is not installed"; exit 1; fi'
	stub dnf 'touch '"$installed"'/redis'
	limit_path dnf rpm
	packages
	PATH=$limited run install_packages redis
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages changed' ]
	[ "$(cat "$calls")" = $'rpm -q --queryformat %{NAME}\\n redis\ndnf -q -y install redis' ]
	PATH=$limited run install_packages redis
	[ "$output" = ':: packages ok' ]
	[ "$(grep -c '^dnf' "$calls")" -eq 1 ]
}

@test "Enterprise Linux: --check reports missing packages as due, and installs nothing" {
	stub rpm 'echo "package ${*: -1} is not installed"; exit 1'
	limit_path dnf rpm
	packages
	CHECK=yes
	PATH=$limited run install_packages redis
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages due' ]
	refute grep -q '^dnf' "$calls"
}

@test "Enterprise Linux: a failed installation prints the output of dnf" {
	stub dnf 'echo "Unable to find a match: redis" >&2; exit 1'
	limit_path dnf rpm
	packages
	PATH=$limited run install_packages redis
	[ "$status" -eq 2 ]
	[ "${lines[0]}" = 'Unable to find a match: redis' ]
	[[ ${lines[1]} == *': failed: dnf -q -y install redis' ]]
	[ "${#lines[@]}" -eq 2 ]
}

@test "Enterprise Linux: newer versions are listed and installed; a second run changes nothing" {
	newer_enterprise
	packages
	PATH=$limited run newer_packages redis
	[ "$status" -eq 0 ]
	[ "$output" = 'redis 1.0-1 2.0-1.el9' ]
	PATH=$limited run upgrade_packages redis
	[ "$output" = ':: packages changed' ]
	grep -q '^dnf -q -y upgrade redis$' "$calls"
	PATH=$limited run newer_packages redis
	[ "$status" -eq 0 ]
	[ -z "$output" ]
	PATH=$limited run upgrade_packages redis
	[ "$output" = ':: packages ok' ]
}

@test "Enterprise Linux: a package that is not installed is not upgraded" {
	newer_enterprise
	rm "$installed/redis"
	packages
	PATH=$limited run newer_packages redis
	[ "$status" -eq 0 ]
	[ -z "$output" ]
	PATH=$limited run upgrade_packages redis
	[ "$output" = ':: packages ok' ]
	refute grep -q '^dnf' "$calls"
}

@test "Enterprise Linux: package lists that cannot be fetched are an error" {
	newer_enterprise
	stub dnf 'echo "Error: Failed to download metadata" >&2; exit 1'
	packages
	PATH=$limited run newer_packages redis
	[ "$status" -eq 2 ]
	[ "${lines[0]}" = 'Error: Failed to download metadata' ]
	[[ ${lines[1]} == *': failed: dnf check-update redis' ]]
}

@test "Enterprise Linux: a held lock is named after the limit; that of an ended process is ignored" {
	stub dnf 'exit 0'
	limit_path dnf rpm
	packages
	DNF_LOCKS=("$BATS_TEST_TMPDIR/lock.pid") PACKAGE_WAIT_S=0
	echo $$ >"${DNF_LOCKS[0]}"
	PATH=$limited run install_packages redis
	[ "$status" -eq 2 ]
	[[ $output == *"(process $$) still holds the package lock after 0 s"* ]]
	echo "$UNUSED_PID" >"${DNF_LOCKS[0]}"
	PATH=$limited run install_packages redis
	[ "$output" = ':: packages changed' ]
}

@test "Enterprise Linux: a folder of packages must be a repository, and is the only one" {
	stub dnf 'exit 0'
	limit_path dnf rpm
	packages
	PACKAGE_FOLDER=$payload
	PATH=$limited run install_packages redis
	[[ $output == *'is not a repository; run createrepo_c on it' ]]
	mkdir "$payload/repodata"
	PATH=$limited run install_packages redis
	grep -q "^dnf --repofrompath=redis-ha,file://.*/a%20payload --repo=redis-ha .* install redis$" "$calls"
}

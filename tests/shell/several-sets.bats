#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154  # stubs, variables of the helpers
# The scripts on a machine with several sets.
# bats file_tags=slow

load stubs
load nodes

setup() {
	create_node
	project
	cat >>"$project/common/layout.sh" <<-NAMES
		SET_INSTANCE=cache
		SET_PREFIX=redis-cache
	NAMES
}

@test "leave removes the kernel settings only with the last set" {
	stub systemctl ''
	settings=$root/etc/sysctl.d/60-redis-ha.conf
	install -D /dev/null "$settings"
	bash "$provision/redis/leave.sh" --keep-shared --root "$root"
	[ -e "$settings" ]
	bash "$provision/redis/leave.sh" --root "$root"
	[ ! -e "$settings" ]
}

@test "a named set is refused on Enterprise Linux" {
	echo 'have() { [ "$1" = dnf ]; }' >>"$project/common/lib.sh"
	run bash "$project/common/examine.sh" --ports 6380 --units redis-cache-server.service
	grep -qx enterprise <<<"$output"
	run bash "$project/redis/1-provision.sh"
	[ "$status" -eq 2 ]
	[[ $output == *'Enterprise Linux'* ]]
}

@test "a named set does not upgrade the program of another Sentinel" {
	stub dpkg-query 'case $* in *Want*) echo install installed ;; *redis-sentinel) echo installed redis-sentinel ;; esac'
	stub apt-get '[ "$1" != -s ] || echo "Inst redis-tools [5:7.0.11] (5:7.0.15 Debian)"'
	stub lslocks ''
	run bash "$project/redis/1-provision.sh"
	[ "$status" -eq 2 ]
	[[ $output == *'would also upgrade'* ]]
	[ "$(grep -c -- '-qq install' "$calls")" = 0 ]
}

#!/usr/bin/env bats
# shellcheck disable=SC2154,SC2016  # variables of bats and of stubs
# files/redis/wait-address.sh with a stub of `ip`.

load stubs

setup() {
	use_stubs
	fast_clock
	script=$BATS_TEST_DIRNAME/../../files/redis/wait-address.sh
	config=$BATS_TEST_TMPDIR/redis.conf
	echo 'bind 192.0.2.11 -::1 *' >"$config"
}

@test "it ends as soon as the address is there" {
	stub ip '[ "$(wc -l <"'"$calls"'")" -gt 10 ] && echo "local $3 dev lo" || echo "$3 via 192.0.2.1"'
	run bash "$script" "$config"
	[ "$status" -eq 0 ]
	[ "$(sort -u "$calls")" = "ip route get 192.0.2.11" ]
	[ "$(wc -l <"$calls")" -eq 11 ]
}

@test "it names an address that does not come" {
	stub ip 'exit 2'
	run bash "$script" "$config"
	[ "$status" -eq 1 ]
	[ "$output" = "this machine does not have the address 192.0.2.11" ]
}

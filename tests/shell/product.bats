#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154  # variables of bats and of stubs
# provision/common/product.sh with stubs of apt. The suite `valkey` has the real packages.

load stubs

# obstacle PRODUCT INSTALLED OFFERED
obstacle() {
	use_stubs
	stub apt-get true
	stub lslocks true
	stub dpkg-query "[ \"\$4\" != $2 ] || echo installed $2"
	stub apt-cache "echo '  Candidate: $3'"
	cd "$BATS_TEST_DIRNAME/../../provision/common" || return
	SET_PRODUCT=$1 bash -euc '. lib.sh; . packages.sh; . product.sh; PROGRAM_FOLDER=/none; product_obstacle'
}

@test "Valkey 8 on a new machine is accepted" {
	output=$(obstacle valkey none 8.1.1+dfsg1-3)
	[ -z "$output" ]
}

@test "an older Valkey is refused" {
	[ "$(obstacle valkey none 7.2.5-2)" = 'the repositories have no Valkey 8 or newer, only 7.2.5-2' ]
}

@test "the other product is refused" {
	[ "$(obstacle valkey redis-tools 8.1.1)" = "\`redis.product\` is valkey, but the machine has Redis's packages" ]
}

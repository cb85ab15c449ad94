#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2016,SC2030,SC2031,SC2034,SC2154  # stubs, sourced code, a subshell for each test
# The labels that provision/redis/enterprise.sh gives to folders, with stubs of SELinux's programs.

load stubs

setup() {
	use_stubs
	export RULES=$BATS_TEST_TMPDIR/rules RESTORED=$BATS_TEST_TMPDIR/restored
	touch "$RULES"
	stub selinuxenabled 'exit 0'
	stub rpm 'exit 0'
	stub matchpathcon 'if [[ $2 == */valkey ]] || grep -qx "$2" "$RULES"; then echo redis_t; else echo etc_t; fi'
	stub semanage 'echo "$5" >>"$RULES"'
	stub restorecon 'if [ "$1" = -R ]; then touch "$RESTORED"; elif [ ! -e "$RESTORED" ]; then echo Would relabel; fi'
}

# label [CHECK]
label() {
	source "$BATS_TEST_DIRNAME/../../provision/common/role.sh"
	source "$BATS_TEST_DIRNAME/../../provision/redis/enterprise.sh"
	CHECK=${1:-}
	label_folders
}

@test "the folders of Redis get the labels of Valkey's; a second run changes nothing" {
	run label
	[ "$status $output" = '0 :: labels changed' ]
	grep -Fx 'semanage fcontext --add --equal /var/lib/valkey /var/lib/redis' "$calls"
	grep -Fx 'restorecon -R /etc/redis /var/lib/redis /var/log/redis' "$calls"
	run label
	[ "$status $output" = '0 :: labels ok' ]
	[ "$(wc -l <"$RULES")" -eq 3 ]
}

@test "a policy that has the same labels for both gets no rule" {
	stub matchpathcon 'echo redis_t'
	run label
	[ "$status $output" = '0 :: labels changed' ]
	refute grep -q '^semanage' "$calls"
}

@test "--check changes no label" {
	run label yes
	[ "$status $output" = '0 :: labels due' ]
	refute grep -qE '^(semanage|restorecon -R )' "$calls"
}

@test "without SELinux there is no such step" {
	stub selinuxenabled 'exit 1'
	run label
	[ "$status $output" = '0 ' ]
}

#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2030,SC2031,SC2154  # stubs, a subshell for each test
# provision/access/firewall.sh and files/access/firewall.sh with stubs of nft and systemd: no root, no packet filter.

load stubs

setup() {
	use_stubs
	machine=$BATS_TEST_TMPDIR/machine
	files=$BATS_TEST_TMPDIR/files
	loaded=$BATS_TEST_TMPDIR/loaded
	timer=$BATS_TEST_TMPDIR/timer
	running=$BATS_TEST_TMPDIR/running
	mkdir -p "$machine"/{run,etc/systemd/system} "$files"
	cp -R "$BATS_TEST_DIRNAME/../../provision" "$BATS_TEST_TMPDIR"
	script=$BATS_TEST_TMPDIR/provision/access/firewall.sh
	sed -E -i "s#^([A-Z_]+)=/(run|etc|usr)/#\1=$machine/\2/#" "$script" "${script%/*}"/{firewalld,../common/layout}.sh
	rules=$machine/etc/redis-ha/firewall.nft
	for name in firewall.sh redis-firewall.service; do echo "$name" >"$files/$name"; done
	echo first >"$files/firewall.nft"
	stub nft 'case "$1 $2" in
		"-c -f") ! grep -q wrong "$3" ;;
		"-f "*) cp "$2" "'"$loaded"'" ;;
		list*) [ -e "'"$loaded"'" ] ;;
		delete*) rm "'"$loaded"'" ;;
		esac'
	stub systemd-run 'touch "'"$timer"'"'
	stub systemctl 'case "$*" in
		stop*timer) rm -f "'"$timer"'" ;;
		"is-active"*timer) [ -e "'"$timer"'" ] ;;
		is-*) [ -e "'"$running"'" ] ;;
		restart*) touch "'"$running"'" ;;
		disable*) rm -f "'"$running"'" ;;
		esac'
}

firewall() {
	: >"$calls"
	run bash "$script" "$@" --files "$files"
}

install_rules() {
	firewall try --connection one
	[ "$status" -eq 0 ]
	firewall keep --connection two
	[ "$status" -eq 0 ]
}

@test "rules on trial are loaded, but not installed; a timer loads the previous ones" {
	firewall try --connection one --seconds 7
	[ "$status" -eq 0 ]
	[ "$(cat "$loaded")" = first ]
	[ ! -e "$rules" ]
	grep -qF -- "--on-active=7 --timer-property=AccuracySec=1s --property=Type=oneshot sh -c nft -f $rules || nft delete table inet redis_ha_firewall" "$calls"
	# The timer runs before the rules are loaded
	[ "$(grep -nE '^systemd-run|^nft -f' "$calls" | cut -d: -f2 | cut -d' ' -f1 | xargs)" = 'systemd-run nft' ]
}

@test "only another connection confirms the rules" {
	firewall try --connection one
	firewall keep --connection one
	[ "$status" -eq 2 ]
	[ "$output" = 'firewall.sh: only a new SSH connection can confirm the rules' ]
	[ ! -e "$rules" ]
	[ -e "$timer" ]
	firewall keep --connection two
	[ "$output" = ':: firewall changed' ]
	[ "$(cat "$rules")" = first ]
	[ ! -e "$timer" ]
	[ -e "$running" ]
}

@test "rules cannot be confirmed after their trial" {
	firewall keep --connection two
	[ "$status" -eq 2 ]
	[ "$output" = 'firewall.sh: no rules are on trial: the previous ones were restored' ]
	firewall try --connection one
	rm "$timer"
	firewall keep --connection two
	[ "$status" -eq 2 ]
	[ ! -e "$rules" ]
}

@test "check reports other rules, a missing table and a stopped service" {
	firewall check
	[ "$output" = ':: firewall due' ]
	install_rules
	firewall check
	[ "$output" = ':: firewall ok' ]
	for file in "$loaded" "$running"; do
		mv "$file" "$file.away"
		firewall check
		[ "$output" = ':: firewall due' ]
		mv "$file.away" "$file"
	done
	echo second >"$files/firewall.nft"
	firewall check
	[ "$output" = ':: firewall due' ]
	[ "$(cat "$rules")" = first ]
}

@test "rules that nft refuses are not loaded" {
	install_rules
	echo wrong >"$files/firewall.nft"
	firewall try --connection one
	[ "$status" -eq 2 ]
	[[ $output == *'nft rejects the rules' ]]
	[ "$(cat "$loaded")" = first ]
	[ ! -e "$timer" ]
}

@test "remove deletes only our table and our files" {
	install_rules
	touch "${rules%/*}/firewall-operators"
	firewall remove
	[ "$output" = ':: firewall changed' ]
	[ "$(grep '^nft [^l]' "$calls")" = 'nft delete table inet redis_ha_firewall' ]
	[ -z "$(find "$machine" -type f)" ]
	[ ! -e "$running" ]
	firewall remove
	[ "$status" -eq 0 ]
}

# use_firewalld - a stub that loads its permanent policy, and prints the name of the loaded one
use_firewalld() {
	policy=$machine/etc/firewalld/policies/redis_ha.xml
	echo policy >"$files/firewall.xml"
	stub firewall-cmd 'case "$*" in
		*--check-config) ! grep -q wrong "'"$policy"'" ;;
		*--reload) cp "'"$policy"'" "'"$loaded"'.xml" 2>/dev/null || rm -f "'"$loaded"'.xml" ;;
		--get-active*) [ ! -e "'"$loaded"'.xml" ] || echo redis_ha ;;
		esac'
}

@test "with firewalld, the rules on trial are gone after its next reload" {
	use_firewalld
	firewall try --connection one
	[ "$status" -eq 0 ]
	[ "$(cat "$loaded.xml")" = policy ]
	[ ! -e "$policy" ]
	grep -qF "rm -f $policy; }; firewall-cmd --reload" "$calls"
	# The timer runs before the rules are loaded
	[[ $(grep -E 'reload$' "$calls" | head -n 1) == systemd-run* ]]
	firewall-cmd --reload
	firewall check
	[ "$output" = ':: firewall due' ]
}

@test "with firewalld, its policy replaces the table" {
	install_rules
	use_firewalld
	firewall check
	[ "$output" = ':: firewall due' ]
	install_rules
	[ "$(cat "$policy")" = policy ]
	[ ! -e "$loaded" ]
	[ ! -e "$rules" ]
	firewall check
	[ "$output" = ':: firewall ok' ]
	firewall remove
	[ ! -e "$loaded.xml" ]
	[ -z "$(find "$machine" -type f)" ]
}

@test "a policy that firewalld refuses is not kept" {
	use_firewalld
	echo wrong >"$files/firewall.xml"
	firewall try --connection one
	[ "$status" -eq 2 ]
	[[ $output == *'firewalld rejects the rules' ]]
	[ ! -e "$policy" ]
}

@test "firewall.sh refuses wrong arguments before any change" {
	run bash "$script"
	[ "$output" = 'firewall.sh: the first argument must be check, try, keep, revert or remove' ]
	firewall try
	[ "$output" = 'firewall.sh: --connection is needed' ]
	run bash "$script" try --connection one
	[ "$output" = 'firewall.sh: --files: no firewall.nft in ' ]
	[ "$status" -eq 2 ]
	[ ! -s "$calls" ]
}

@test "the service loads a removed table again" {
	stub sleep '[ "$(grep -c ^sleep "'"$calls"'")" -lt 3 ] || kill "$PPID"; [ "$(grep -c ^sleep "'"$calls"'")" -ne 1 ] || rm "'"$loaded"'"'
	run bash "$BATS_TEST_DIRNAME/../../files/access/firewall.sh" "$files/firewall.nft"
	[ "$(cat "$loaded")" = first ]
	[ "$(grep -c '^nft -f' "$calls")" -eq 2 ]
}

#!/usr/bin/env bats
# shellcheck disable=SC1090,SC1091,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/redis/3-redis-commander.sh on a local node, with stubs of all services.
# bats file_tags=slow

load stubs
load nodes
load packages

setup() {
	create_node
	stub node 'echo v20.1.0'
}

# console DIGEST OPTION... - install the console with a package of this digest
console() {
	rm -f "$files/files.list"
	add_file /etc/redis-commander/local-development.json '{"port": 8081}' restart commander
	echo "$1" >"$payload/digest"
	run_on_local_node redis/3-redis-commander.sh --payload "$payload" \
		--process commander=redis-commander.service "${@:2}"
}

# pack TEXT - create a package whose program has this text
pack() {
	mkdir -p "$BATS_TEST_TMPDIR/tree/bin"
	printf '%s\n' "$1" >"$BATS_TEST_TMPDIR/tree/bin/redis-commander.js"
	tar -czf "$payload/package.tgz" -C "$BATS_TEST_TMPDIR/tree" bin
}

@test "the first run installs and starts the console, the second changes nothing" {
	pack first
	console one
	[ "$status" -eq 0 ]
	[ "$output" = ":: package changed
:: local-development.json changed
:: commander changed" ]
	[ "$(cat "$root/opt/redis-commander/bin/redis-commander.js")" = first ]
	[ "$(stat -c %a "$root/etc/redis-commander/local-development.json")" = 600 ]
	[ "$(process_actions)" = 'start redis1:commander' ]

	# An unchanged package is not sent
	rm "$payload/package.tgz"
	console one
	[ "$status" -eq 0 ]
	[ "$(steps | grep -c ' ok$')" -eq 3 ]
	[ -z "$(process_actions)" ]
}

@test "a new package replaces the old one completely" {
	pack first
	console one
	touch "$root/opt/redis-commander/left-over"
	pack second
	console two
	[ "$status" -eq 0 ]
	[ "$(cat "$root/opt/redis-commander/bin/redis-commander.js")" = second ]
	[ ! -e "$root/opt/redis-commander/left-over" ]
	[ "$(ls "$root/opt")" = redis-commander ]
	[ "$(process_actions)" = $'signal TERM redis1:commander\nstart redis1:commander' ]
}

@test "if a run is killed before the restart, the next run restarts the console" {
	pack first
	console one
	pack second
	stub supervisorctl 'kill -9 0'
	console two
	[ "$status" -eq 137 ]
	supervisord
	console two
	[ "$(steps)" = ":: commander changed
:: local-development.json ok
:: package ok" ]
	[ "$(process_actions)" = $'signal TERM redis1:commander\nstart redis1:commander' ]
	console two
	[ "$(steps | grep -c ' ok$')" -eq 3 ]
}

@test "a missing or damaged package changes nothing" {
	pack first
	console one
	rm "$payload/package.tgz"
	console two
	[ "$status" -eq 2 ]
	[ "$output" = "3-redis-commander.sh: --payload: no package.tgz in $payload" ]
	echo broken >"$payload/package.tgz"
	console two
	[ "$status" -eq 2 ]
	[ "$(cat "$root/opt/redis-commander/bin/redis-commander.js")" = first ]
	[ -z "$(process_actions)" ]
	# No restart is due
	console one
	[ "$(steps | grep -c ' ok$')" -eq 3 ]
}

@test "if a run is killed while it replaces the package, the next run completes it" {
	pack first
	console one
	pack second
	stub mv '[[ $2 != */opt/*.new ]] || kill -9 0; exec /bin/mv "$@"'
	console two
	[ "$status" -eq 137 ]
	[ ! -e "$root/opt/redis-commander" ]
	rm "$stubs/mv"
	console two
	[ "$status" -eq 0 ]
	[ "$(cat "$root/opt/redis-commander/bin/redis-commander.js")" = second ]
	[ "$(ls "$root/opt")" = redis-commander ]
	[ "$(process_actions)" = $'signal TERM redis1:commander\nstart redis1:commander' ]
}

@test "--check reports a new package and the restart as due, and changes nothing" {
	pack first
	console one
	# --check works without the package
	rm "$payload/package.tgz"
	before=$(file_states "$root" "$running")
	console two --check
	[ "$status" -eq 0 ]
	[ "$(steps)" = ":: commander due
:: local-development.json ok
:: package due" ]
	[ -z "$(process_actions)" ]
	[ "$(file_states "$root" "$running")" = "$before" ]
}

@test "--check on a machine without a console reports packages and account as due, and changes nothing" {
	debian
	project
	stub getent 'exit 2'
	limit_path getent dpkg-query apt-get systemctl
	ln -s "$(command -v cmp)" "$limited"
	echo one >"$payload/digest"
	: >"$files/files.list"
	PATH=$limited run bash "$project/commander/1-provision.sh" --check
	[ "$status $output" = '0 :: packages due' ]
	PATH=$limited run bash "$project/redis/3-redis-commander.sh" --check --files "$files" --payload "$payload" \
		--process commander=redis-commander.service
	[ "$status" -eq 0 ]
	[ "$output" = ":: account due
:: package due
:: commander due" ]
	[ "$(cut -d ' ' -f 1,2 "$calls" | LC_ALL=C sort -u)" = "dpkg-query -W
getent passwd
systemctl is-active
systemctl is-enabled" ]
	[ ! -e "$machine/opt" ]
}

@test "missing options are refused before any change" {
	: >"$files/files.list"
	run bash "$provision/redis/3-redis-commander.sh" --root "$root" --files "$files" --process commander=x.service
	[ "$status" -eq 2 ]
	[ "$output" = '3-redis-commander.sh: --payload: no digest of a package in ' ]
	run bash "$provision/redis/3-redis-commander.sh" --root "$root" --files "$files"
	[ "$output" = '3-redis-commander.sh: --process is needed' ]
	run bash "$provision/redis/3-redis-commander.sh" --root "$root" --process commander=x.service
	[ "$output" = '3-redis-commander.sh: --files is needed' ]
	[ ! -s "$calls" ]
}

@test "a missing or old Node.js is an error" {
	echo one >"$payload/digest"
	: >"$files/files.list"
	limit_path
	for check in '' --check; do
		PATH=$limited run bash "$provision/redis/3-redis-commander.sh" ${check:+"$check"} --files "$files" \
			--payload "$payload" --process commander=redis-commander.service --root "$root"
		[ "$status" -eq 2 ]
		[ "$output" = '3-redis-commander.sh: no Node.js on PATH' ]
	done
	stub node 'echo v10.24.0'
	console one
	[ "$status" -eq 2 ]
	[ "$output" = '3-redis-commander.sh: Node.js 10.24.0 is too old, this needs 12' ]
}

#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2016,SC2154  # stubs, variables of the helpers
# provision/proxy/1-provision.sh and 2-configure.sh, with stubs of all services.
# bats file_tags=slow

load stubs
load nodes

setup() {
	create_node
	config=$root/etc/redis-proxy/proxy.json
}

# settings NAME - print a configuration, which has the name as its node
settings() { printf '{\n  "node": "%s",\n  "addresses": ["127.0.0.1"],\n  "port": 1,\n  "status_port": 2,\n}' "$1"; }

# proxy NAME OPTION... - install a proxy. Its program refuses the name `nonsense`, and runs with the digest $loaded.
proxy() {
	rm -f "$files/files.list"
	add_file /etc/redis-proxy/proxy.json "$(settings "$1")" reload proxy
	add_file /usr/local/lib/redis-ha/proxy/redis-proxy \
		'import sys; sys.exit("nonsense" in open(sys.argv[1]).read() and "cannot start: unknown key" or 0)' reload proxy
	add_file /usr/local/lib/redis-ha/proxy-status.sh \
		'printf "current\n{\"config_digest\": \"%s\"}\n" "${loaded:-current}"' nothing -
	run_on_local_node proxy/2-configure.sh --process proxy=redis-proxy.service "${@:2}"
}

@test "a local node needs no package and no account" {
	run bash "$provision/proxy/1-provision.sh" --root "$root"
	[ "$status" -eq 0 ]
	[ "$output" = '' ]
	[ ! -s "$calls" ]
}

@test "a changed configuration reloads the proxy; a second run changes nothing" {
	proxy first
	[ "$status" -eq 0 ]
	[ "$(process_actions)" = 'start redis1:proxy' ]
	[ "$(stat -c %a "$config")" = 600 ]
	proxy second
	[ "$(process_actions)" = 'signal HUP redis1:proxy' ]
	proxy second
	[ "$(steps | grep -c ' ok$')" -eq 4 ]
	[ -z "$(process_actions)" ]
}

@test "a proxy with an older file is reloaded, although the file is in place" {
	proxy first
	loaded=older proxy first --check
	[[ "$output" == *':: proxy due'* ]]
	[ -z "$(process_actions)" ]
	loaded=older proxy first
	[ "$(process_actions)" = 'signal HUP redis1:proxy' ]
}

@test "the running file is kept, also if an interrupted run has replaced it" {
	proxy first
	proxy second
	loaded=older proxy third
	[ "$(cat "$config.former")" = "$(settings first)" ]
}

@test "the former file is back if the service manager fails" {
	proxy first
	stub supervisorctl '[[ $* == *status* ]] && echo "redis1:proxy RUNNING pid 1"'
	proxy second
	[ "$status" -eq 2 ]
	[ "$(cat "$config")" = "$(settings first)" ]
}

@test "a configuration that the program refuses is not installed" {
	proxy first
	proxy nonsense
	[ "$status" -eq 2 ]
	[[ "$output" == *'were not installed: cannot start: unknown key'* ]]
	[ "$(cat "$config")" = "$(settings first)" ]
	[ -z "$(process_actions)" ]
	[ -z "$(ls "$root/var/lib/redis-ha/due")" ]
}

@test "HAProxy keeps running if the new proxy ends in its trial" {
	install -D <(echo global) "$root/etc/redis-proxy/haproxy.cfg"
	ln -s "$(type -P sleep)" "$BATS_TEST_TMPDIR/haproxy"
	"$BATS_TEST_TMPDIR/haproxy" 30 3>&- &
	stub supervisorctl "echo redis1:proxy RUNNING pid $!"
	proxy first
	kill $!
	[ "$status" -eq 2 ]
	[[ "$output" == *'HAProxy serves on'* ]]
	[ "$(ls "$root/etc/redis-proxy")" = haproxy.cfg ]
	[ -z "$(process_actions)" ]
}

@test "the configuration of a stopped HAProxy is removed once the new proxy has started" {
	install -D <(echo global) "$root/etc/redis-proxy/haproxy.cfg"
	proxy first --check
	[[ "$output" == *':: haproxy.cfg due'* ]]
	[ "$(ls "$root/etc/redis-proxy")" = haproxy.cfg ]
	proxy first
	[ "$(process_actions)" = 'start redis1:proxy' ]
	[ "$(ls "$root/etc/redis-proxy")" = proxy.json ]
}

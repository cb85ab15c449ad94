#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2016,SC2154  # stubs, variables of the helpers
# provision/proxy/1-provision.sh and 2-configure.sh, with stubs of all services.

load stubs
load nodes
load packages

setup() {
	create_node
	stub haproxy 'grep -q "^global" "${*: -1}" || { echo "[ALERT] config : unknown keyword"; exit 1; }'
}

# proxy TEXT OPTION... - install a proxy with this configuration
proxy() {
	rm -f "$files/files.list"
	add_file /etc/redis-proxy/haproxy.cfg "$1" reload proxy
	mkdir -p "$root/usr/local/lib/redis-ha"
	echo "echo file ${worker:-current}" >"$root/usr/local/lib/redis-ha/proxy-status.sh"
	run_on_local_node proxy/2-configure.sh --process proxy=redis-proxy.service "${@:2}"
}

@test "no packages are installed on a local node" {
	run bash "$provision/proxy/1-provision.sh" --root "$root"
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages ok' ]
	[ ! -s "$calls" ]
}

@test "the default service of HAProxy is disabled after its installation, also if the run was killed" {
	debian
	systemd
	project
	rm "$stubs/haproxy"
	limit_path apt-get dpkg-query systemctl id
	for tool in awk find grep mv sed setsid sort touch; do ln -sf "$(command -v "$tool")" "$limited"; done
	touch "$enabled/haproxy.service"
	mkdir -p "$machine/usr/lib/systemd/system"
	stub apt-get 'touch '"$installed/haproxy $machine"'/usr/lib/systemd/system/haproxy.service'
	stub systemctl 'kill -9 0'
	PATH=$limited run_on_machine proxy/1-provision.sh
	[ "$status" -eq 137 ]
	[ -e "$installed/haproxy" ]
	# The package has installed it
	stub haproxy 'exit 0'
	ln -sf "$stubs/haproxy" "$limited"
	systemd
	PATH=$limited run_on_machine proxy/1-provision.sh
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages ok' ]
	[ "$(unit_actions)" = 'disable haproxy.service' ]
	[ ! -e "$enabled/haproxy.service" ]
	PATH=$limited run_on_machine proxy/1-provision.sh
	[ -z "$(unit_actions)" ]
}

@test "an HAProxy that was already installed keeps its service" {
	debian
	systemd
	project
	mkdir -p "$machine/usr/lib/systemd/system"
	touch "$installed/haproxy" "$enabled/haproxy.service" "$machine/usr/lib/systemd/system/haproxy.service"
	run_on_machine proxy/1-provision.sh
	[ "$status" -eq 0 ]
	[ "$output" = ':: packages ok' ]
	[ -e "$enabled/haproxy.service" ]
	[ -z "$(unit_actions)" ]
}

@test "a changed configuration reloads the proxy; a second run changes nothing" {
	proxy 'global'
	[ "$status" -eq 0 ]
	[ "$(process_actions)" = 'start redis1:proxy' ]
	[ "$(stat -c %a "$root/etc/redis-proxy/haproxy.cfg")" = 600 ]
	proxy $'global\n    maxconn 10'
	[ "$(process_actions)" = 'signal HUP redis1:proxy' ]
	proxy $'global\n    maxconn 10'
	[ "$(steps | grep -c ' ok$')" -eq 2 ]
	[ -z "$(process_actions)" ]
	refute grep -q '^haproxy' "$calls"
}

@test "a worker with an older file is reloaded, although the file is in place" {
	proxy 'global'
	worker=older proxy 'global' --check
	[[ "$output" == *':: proxy due'* ]]
	[ -z "$(process_actions)" ]
	worker=older proxy 'global'
	[ "$(process_actions)" = 'signal HUP redis1:proxy' ]
}

@test "a configuration that HAProxy refuses is not installed" {
	proxy 'global'
	proxy 'nonsense'
	[ "$status" -eq 2 ]
	[[ "$output" == *'unknown keyword'* ]]
	[ "$(cat "$root/etc/redis-proxy/haproxy.cfg")" = global ]
	[ -z "$(process_actions)" ]
	[ -z "$(ls "$root/var/lib/redis-ha/due")" ]
}

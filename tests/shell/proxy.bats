#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2016,SC2154  # stubs, variables of the helpers
# provision/proxy/1-provision.sh and 2-configure.sh, with stubs of all services.
# bats file_tags=slow

load stubs
load nodes
load packages

setup() {
	create_node
	stub haproxy '[ "$1" != -v ] || exec echo "HAProxy version 2.6.12-1 2023/03/28"
		grep -q "^global" "${*: -1}" || { echo "[ALERT] config : unknown keyword"; exit 1; }'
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
	[ "$(cat "$calls")" = 'haproxy -v' ]
}

@test "an installed HAProxy is refused if it is too old for the configuration" {
	for version in 'HA-Proxy version 1.8.27-493ce0b 2020/11/06' 'HAProxy version 2.4.22-f8e3218 2023/02/14'; do
		stub haproxy "echo $version"
		run bash "$provision/proxy/1-provision.sh" --root "$root"
		[ "$status" -eq 2 ]
		[[ "$output" == *'this machine has HAProxy '[12].[84]', but the proxy needs 2.6 or later'* ]]
	done
	for version in 2.10.1 3.0.5; do
		stub haproxy "echo HAProxy version $version"
		run bash "$provision/proxy/1-provision.sh" --root "$root"
		[ "$status" -eq 0 ]
	done
}

# offering VERSION - run the script on Enterprise Linux without HAProxy
offering() {
	project
	rm -f "$stubs/haproxy"
	stub rpm 'exit 1'
	stub dnf '[[ $* != *repoquery* ]] || echo '"$1"
	limit_path dnf rpm id
	for tool in find mv setsid sort; do ln -sf "$(command -v "$tool")" "$limited"; done
	PATH=$limited run_on_machine proxy/1-provision.sh
}

@test "a package of HAProxy that is too old is refused before its installation" {
	for version in 1.8.27 2.4.22; do
		offering "$version"
		[ "$status" -eq 2 ]
		[[ "$output" == *"the repositories offer HAProxy ${version%.*}, but the proxy needs 2.6"* ]]
		refute grep -q install "$calls"
		[ ! -e "$machine/var/lib/redis-ha" ]
	done
	offering 2.8.14
	[ "$status" -eq 0 ]
	grep -q 'install haproxy' "$calls"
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

@test "the running file is kept, also if an interrupted run has replaced it" {
	proxy 'global # first'
	proxy 'global # second'
	worker=older proxy 'global # third'
	[ "$(cat "$root/etc/redis-proxy/haproxy.cfg.former")" = 'global # first' ]
}

@test "the former file is back if the service manager fails" {
	proxy 'global # first'
	stub supervisorctl '[[ $* == *status* ]] && echo "redis1:proxy RUNNING pid 1"'
	proxy 'global # second'
	[ "$status" -eq 2 ]
	[ "$(cat "$root/etc/redis-proxy/haproxy.cfg")" = 'global # first' ]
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

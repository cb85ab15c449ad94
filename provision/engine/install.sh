#!/usr/bin/env bash
# Install Docker Engine and Compose v2 from the distribution's packages, and start the daemon with or
# without systemd. Does nothing if both work already.
#
#   install.sh          needs root on Debian or Ubuntu, unless there is nothing to do
#   install.sh --stop   stops a daemon that this script started without systemd
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=provision/common/lib.sh
source "$here/../common/lib.sh"
# shellcheck source=provision/engine/mirror.sh
source "$here/mirror.sh"

# dockerd needs iptables, which may not be in a user's PATH
PATH=$PATH:/usr/sbin:/sbin

RUN_DIR=/run
CGROUPS=${CGROUPS:-/sys/fs/cgroup}
LOG=/var/log/dockerd.log
COMPOSE_PLUGIN=/usr/libexec/docker/cli-plugins/docker-compose
# The oldest Debian release with Compose v2; its binary runs on libc 2.34 and later
COMPOSE_SUITE=trixie
START_TIMEOUT_S=90
STOP_TIMEOUT_S=60

# --- checks

is_podman() { [[ $(timeout 5 docker --version 2>/dev/null) == *[Pp]odman* ]]; }

engine_answers() {
	timeout 5 docker version --format '{{.Server.Version}}' >/dev/null 2>&1
}

# compose_works - whether it is 2.15 or newer: nodes need `cgroup`, which older versions do not support
compose_works() {
	[[ $(timeout 10 docker compose version --short 2>/dev/null) =~ ^v?([0-9]+)\.([0-9]+) ]] &&
		((BASH_REMATCH[1] > 2 || (BASH_REMATCH[1] == 2 && BASH_REMATCH[2] >= 15)))
}

# require_debian FILE - die if the os-release file describes another distribution
require_debian() {
	local ids
	ids=$(sed -n -E 's/^(ID|ID_LIKE)=//p' "$1" 2>/dev/null | tr -d '"' | tr '\n' ' ')
	[[ " $ids" =~ \ (debian|ubuntu)\  ]] ||
		die "supports only Debian and Ubuntu, this is ${ids:-unknown}: install Docker Engine and Compose v2 yourself"
}

require_root() {
	(($(id -u) == 0)) || die "needs root: ${REDIS_HA_ROOT_CMD:-sudo ./inv} engine.install (afterwards, members of the group docker do not need root)"
}

# --- packages

apt_get() {
	DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=120 "$@"
}

apt_install() {
	quietly apt_get install -y --no-install-recommends "$@"
}

install_engine() {
	local packages=(docker.io iptables ca-certificates mmdebstrap debian-archive-keyring)
	apt_offers docker.io || quietly apt_get update
	apt_offers docker.io || die "apt has no package docker.io: add the distribution's main archive (Ubuntu: universe)"
	# The client has its own package since Debian 13. It may also be installed without a package
	if ! have docker && apt_offers docker-cli; then packages+=(docker-cli); fi
	# dockerd needs the parser to load its profile if the kernel enforces AppArmor
	if grep -qs Y /sys/module/apparmor/parameters/enabled; then packages+=(apparmor); fi
	apt_install "${packages[@]}"
}

install_compose() {
	apt_offers docker.io || quietly apt_get update
	if apt_offers docker-compose-v2; then
		apt_install docker-compose-v2
	elif apt_offers docker-compose 2; then
		apt_install docker-compose
	else
		fetch_compose
	fi
	compose_works || die "docker compose does not work: $(docker compose version 2>&1 | tail -n 1)"
}

# fetch_compose - extract the plugin from the package of a later Debian release. This uses a separate apt
# configuration: with that release in the host's sources, later upgrades would install its packages.
fetch_compose() (
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	uri=$(debian_archives "$COMPOSE_SUITE" | awk 'NR == 1 { print $1 }')
	[[ -n $uri ]] || die "this host has no package of Compose v2, and no Debian archive: install Compose yourself"
	echo "deb [signed-by=$DEBIAN_KEYRING] $uri $COMPOSE_SUITE main" >"$dir/sources.list"
	mkdir -p "$dir"/{state,cache}
	touch "$dir/status"
	isolated=(
		-o "Dir::Etc::SourceList=$dir/sources.list" -o Dir::Etc::SourceParts=/dev/null
		-o Dir::Etc::PreferencesParts=/dev/null -o Dir::Etc::Preferences=/dev/null
		-o "Dir::State=$dir/state" -o "Dir::State::Status=$dir/status" -o "Dir::Cache=$dir/cache"
		-o Acquire::Languages=none -o APT::Sandbox::User=root
	)
	cd "$dir"
	quietly apt_get "${isolated[@]}" update
	quietly apt_get "${isolated[@]}" download docker-compose
	quietly dpkg-deb --extract docker-compose_*.deb "$dir/package"
	replace_file "$COMPOSE_PLUGIN" "$dir/package$COMPOSE_PLUGIN" -D -m 0755
)

# --- the daemon

# runs PIDFILE PROGRAM - whether the process in the file exists and runs this program. After a crash, another
# process may have its ID; dockerd itself checks only that the process exists.
runs() {
	local pid
	pid=$(cat "$1" 2>/dev/null) || return 1
	[[ $pid =~ ^[0-9]+$ && $(readlink "/proc/$pid/exe") =~ /"$2"( \(deleted\))?$ ]]
}

# listens SOCKET - whether a process listens on a Unix socket
listens() {
	awk -v path="$1" '$4 == "00010000" && $NF == path { listening = 1 } END { exit !listening }' /proc/net/unix
}

# clear_leftovers RUN_DIR - remove the files of a killed daemon. The next one would refuse to start because of
# the pid file, wait for the process with containerd's old ID and then kill it, and connect to containerd's
# old socket.
clear_leftovers() {
	runs "$1/docker.pid" dockerd || rm -f "$1/docker.pid"
	runs "$1/docker/containerd/containerd.pid" containerd || rm -f "$1/docker/containerd/containerd.pid"
	listens "$1/containerd/containerd.sock" || rm -f "$1/containerd/containerd.sock"
}

start_engine() {
	clear_leftovers "$RUN_DIR"
	if systemd_runs; then
		systemctl reset-failed docker.service docker.socket 2>/dev/null || true
		quietly systemctl enable --now docker.service
	elif ! runs "$RUN_DIR/docker.pid" dockerd; then
		delegate_cgroups
		start_detached
	fi
	await_engine
}

# delegate_cgroups - with cgroup v2, only a group without processes can delegate controllers. A
# machine's root group is exempt, and has no cgroup.type; a container's root group is not exempt.
delegate_cgroups() {
	[ -e "$CGROUPS/cgroup.type" ] && [ -z "$(cat "$CGROUPS/cgroup.subtree_control")" ] || return 0
	writing "$CGROUPS" mkdir -p "$CGROUPS/init"
	# A process may start in the meantime
	within 5 move_processes 2>/dev/null || die "cannot pass the controllers of $CGROUPS on to containers"
}

move_processes() {
	local pid pids
	mapfile -t pids <"$CGROUPS/cgroup.procs"
	for pid in "${pids[@]}"; do echo "$pid" >>"$CGROUPS/init/cgroup.procs" || true; done
	sed -E 's/[^ ]+/+&/g' "$CGROUPS/cgroup.controllers" >"$CGROUPS/cgroup.subtree_control"
}

# start_detached - start dockerd in a new session without the file descriptors of this script: it survives the
# end of the terminal, and readers of this script's output do not wait for it
start_detached() {
	if [[ -e $LOG ]]; then mv "$LOG" "$LOG.1"; fi
	(cd / && exec setsid dockerd --pidfile "$RUN_DIR/docker.pid" >"$LOG" 2>&1 </dev/null) &
	daemon=$!
}

await_engine() {
	local deadline=$((SECONDS + START_TIMEOUT_S))
	until engine_answers; do
		if [[ -n ${daemon:-} ]] && ! kill -0 "$daemon" 2>/dev/null; then
			die "dockerd exited during startup: $(log_summary)"
		fi
		((SECONDS < deadline)) || die "dockerd does not answer after $START_TIMEOUT_S s: $(log_summary)"
		sleep 0.2
	done
}

# log_summary - print the most relevant line of the daemon's log, and where the log is
log_summary() {
	local log=$LOG line
	if systemd_runs; then
		log="journalctl -u docker"
		line=$(journalctl -u docker -n 50 -o cat --no-pager 2>/dev/null | last_error)
	else
		line=$(last_error <"$LOG")
	fi
	printf '%s (%s)' "${line:-it logged nothing}" "$log"
}

# last_error - print the last error of the log on stdin, or else its last line
last_error() {
	awk 'NF { last = $0; if (!/level=(debug|info|warning)/) worst = $0 } END { print worst ? worst : last }'
}

stop_engine() {
	local pid
	if systemd_runs; then die "systemd manages this engine: systemctl stop docker.socket docker"; fi
	if ! runs "$RUN_DIR/docker.pid" dockerd; then
		report engine-stopped ok
		return
	fi
	require_root
	pid=$(cat "$RUN_DIR/docker.pid")
	kill "$pid"
	within "$STOP_TIMEOUT_S" engine_ended ||
		die "dockerd (pid $pid) did not stop within $STOP_TIMEOUT_S s: $(log_summary)"
	report engine-stopped changed
}

engine_ended() { ! runs "$RUN_DIR/docker.pid" dockerd; }

# --- steps

# ensure STEP CHECK COMMAND... - run the commands in order if CHECK fails
ensure() {
	local step=$1 check=$2 command
	shift 2
	if "$check"; then
		report "$step" ok
		return
	fi
	require_root
	require_debian /etc/os-release
	echo "setting up $step, which can take minutes"
	for command in "$@"; do "$command"; done
	report "$step" changed
}

# provide_engine - start an installed engine, or install one. An installed engine is not replaced: the
# distribution's package would remove Docker's own
provide_engine() {
	if [[ -n ${DOCKER_HOST:-} ]]; then
		die "no engine answers at DOCKER_HOST=$DOCKER_HOST: unset it, or start that engine"
	fi
	have dockerd || install_engine
	start_engine
}

main() {
	case "$*" in
	"") ;;
	--stop)
		stop_engine
		return
		;;
	*) die "unknown arguments: $* (usage: install.sh [--stop])" ;;
	esac
	! is_podman || die "the command docker runs Podman, which is not a Docker engine: remove the package podman-docker, then try again"
	ensure engine engine_answers provide_engine
	ensure compose compose_works install_compose
}

if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main "$@"; fi

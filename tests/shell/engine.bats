#!/usr/bin/env bats
# shellcheck disable=SC1090,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/engine/install.sh with stub commands: no root and no engine.
# bats file_tags=slow

load stubs

setup() {
	install=$BATS_TEST_DIRNAME/../../provision/engine/install.sh
	run_dir=$BATS_TEST_TMPDIR/run
	mkdir -p "$run_dir/docker/containerd" "$run_dir/containerd"
	unset DOCKER_HOST
	export CGROUPS=$BATS_TEST_TMPDIR/cgroups
	use_stubs
	# Tests must not change the packages and the daemon of this machine
	for name in apt-get systemctl dockerd setsid; do stub "$name" 'exit 1'; done
}

teardown() {
	if [[ -n ${started_pid:-} ]]; then kill "$started_pid"; fi
}

engine_up() {
	stub docker 'case "$1 $2" in "version --format") echo 28.2.2 ;; "compose version") echo '"${1:-2.26.1-4}"' ;; *) exit 1 ;; esac'
}

@test "a working engine and Compose v2 are not changed" {
	engine_up
	run "$install"
	[ "$status" -eq 0 ]
	[ "$output" = $':: engine ok\n:: compose ok' ]
	refute grep -v '^docker ' "$calls"
}

@test "root is not needed if nothing has to be installed" {
	engine_up
	stub id 'echo 1000'
	run "$install"
	[ "$status" -eq 0 ]
	[ "$output" = $':: engine ok\n:: compose ok' ]
}

@test "without an engine, a user who is not root gets an error" {
	stub docker 'exit 1'
	stub id 'echo 1000'
	run "$install"
	[ "$status" -eq 2 ]
	[ "${#lines[@]}" -eq 1 ]
	[[ $output == *"needs root"* ]]
	refute grep -v -E '^(docker|id) ' "$calls"
}

@test "Compose versions before 2.15 are too old" {
	source "$install"
	for version in 1.29.2 2.14.2; do
		engine_up "$version"
		refute compose_works
	done
	engine_up 2.15.0
	compose_works
	engine_up v2.40.3
	compose_works
	engine_up 5.0.1
	compose_works
}

@test "Debian, Ubuntu and their derivatives are supported" {
	source "$install"
	for ids in 'ID=debian' 'ID=ubuntu\nID_LIKE=debian' 'ID=linuxmint\nID_LIKE="ubuntu debian"'; do
		printf "NAME=x\n%b\n" "$ids" >"$BATS_TEST_TMPDIR/os-release"
		require_debian "$BATS_TEST_TMPDIR/os-release"
	done
}

@test "another distribution is an error with its name" {
	source "$install"
	printf 'NAME=Rocky\nID="rocky"\nID_LIKE="rhel centos fedora"\n' >"$BATS_TEST_TMPDIR/os-release"
	run require_debian "$BATS_TEST_TMPDIR/os-release"
	[ "$status" -eq 2 ]
	[ "${#lines[@]}" -eq 1 ]
	[[ $output == *rocky* ]]
	run require_debian "$BATS_TEST_TMPDIR/missing"
	[ "$status" -eq 2 ]
}

@test "an unknown argument is refused" {
	engine_up
	run "$install" --start
	[ "$status" -eq 2 ]
	[[ $output == *"unknown arguments: --start"* ]]
}

@test "if DOCKER_HOST is set and does not answer, no local engine is installed" {
	source "$install"
	DOCKER_HOST=tcp://127.0.0.1:1
	run provide_engine
	[ "$status" -eq 2 ]
	[[ $output == *"DOCKER_HOST=tcp://127.0.0.1:1"* ]]
	refute grep apt-get "$calls"
}

@test "a pid file is valid only if its process runs the expected program" {
	source "$install"
	start_program dockerd
	echo "$started_pid" >"$run_dir/docker.pid"
	runs "$run_dir/docker.pid" dockerd
	refute runs "$run_dir/docker.pid" containerd
	echo 4194304 >"$run_dir/docker.pid"
	refute runs "$run_dir/docker.pid" dockerd
	echo "nonsense" >"$run_dir/docker.pid"
	refute runs "$run_dir/docker.pid" dockerd
	refute runs "$run_dir/missing.pid" dockerd
}

@test "files of a killed daemon are removed, also if another process has its ID" {
	source "$install"
	start_program innocent
	echo "$started_pid" >"$run_dir/docker.pid"
	echo "$started_pid" >"$run_dir/docker/containerd/containerd.pid"
	touch "$run_dir/containerd/containerd.sock"
	clear_leftovers "$run_dir"
	[ -z "$(find "$run_dir" -type f)" ]
	kill -0 "$started_pid"
}

@test "files of a running daemon are not removed" {
	source "$install"
	start_program dockerd
	echo "$started_pid" >"$run_dir/docker.pid"
	clear_leftovers "$run_dir"
	[ -e "$run_dir/docker.pid" ]
}

@test "a socket is removed only if no process listens on it" {
	source "$install"
	socket=$run_dir/containerd/containerd.sock
	python3 -c 'import socket, sys, time
s = socket.socket(socket.AF_UNIX); s.bind(sys.argv[1]); s.listen(); time.sleep(60)' "$socket" 3>&- &
	started_pid=$!
	wait_until listens "$socket"
	clear_leftovers "$run_dir"
	[ -S "$socket" ]
	kill "$started_pid"
	wait "$started_pid" || true
	started_pid=
	clear_leftovers "$run_dir"
	[ ! -e "$socket" ]
}

@test "if the daemon ends during its start, the error has its message and its log file" {
	source "$install"
	LOG=$BATS_TEST_TMPDIR/dockerd.log RUN_DIR=$run_dir
	systemd_runs() { false; }
	stub docker 'exit 1'
	stub setsid 'echo "time=1 level=info msg=Starting"; echo "unable to configure: bad daemon.json"; echo "time=2 level=info msg=bye"; exit 1'
	run start_engine
	[ "$status" -eq 2 ]
	[ "${#lines[@]}" -eq 1 ]
	[[ $output == *"bad daemon.json"* && $output == *"$LOG"* ]]
}

@test "a daemon that does not answer is an error after the timeout" {
	source "$install"
	LOG=$BATS_TEST_TMPDIR/dockerd.log RUN_DIR=$run_dir START_TIMEOUT_S=1
	systemd_runs() { false; }
	start_program dockerd
	echo "$started_pid" >"$run_dir/docker.pid"
	echo "time=1 level=info msg=waiting" >"$LOG"
	stub docker 'exit 1'
	fast_clock
	run start_engine
	[ "$status" -eq 2 ]
	[[ $output == *"does not answer after 1 s"*"msg=waiting"* ]]
	# No second daemon was started
	refute grep setsid "$calls"
}

@test "an installed engine that is stopped is started, not installed again" {
	source "$install"
	install_engine() { echo installed; }
	start_engine() { echo started; }
	run provide_engine
	[ "$output" = started ]
}

@test "stopping an engine that does not run is no error" {
	source "$install"
	RUN_DIR=$run_dir
	systemd_runs() { false; }
	run stop_engine
	[ "$status" -eq 0 ]
	[ "$output" = ":: engine-stopped ok" ]
}

@test "the Compose plugin is taken from a later Debian release only if apt has no Compose v2" {
	source "$install"
	fetch_compose() { echo fetched; }
	apt_install() { echo "install $*"; }
	compose_works() { true; }
	apt_offers() { [[ $1 == docker.io ]] || [[ $1 == docker-compose && $release == 13 ]] || [[ $1 == docker-compose-v2 && $release == ubuntu ]]; }
	release=12 run install_compose
	[ "$output" = fetched ]
	release=13 run install_compose
	[ "$output" = "install docker-compose" ]
	release=ubuntu run install_compose
	[ "$output" = "install docker-compose-v2" ]
}

@test "a package is available only if apt has a new enough candidate" {
	source "$install"
	stub apt-cache 'echo "docker-compose:"; echo "  Candidate: 1.29.2-3"'
	apt_offers docker-compose
	refute apt_offers docker-compose 2
	stub apt-cache 'echo "docker-compose:"; echo "  Candidate: (none)"'
	refute apt_offers docker-compose
	stub apt-cache 'true'
	refute apt_offers docker-compose
}

@test "Podman's command docker is refused, and nothing is installed" {
	stub docker 'echo "podman version 5.4.2"'
	run "$install"
	[ "$status" -eq 2 ]
	[[ $output == *'remove the package podman-docker'* ]]
	refute grep -v '^docker ' "$calls"
}

@test "with cgroup v2, the controllers are passed on in a container, and not on a machine" {
	source "$install"
	mkdir "$CGROUPS"
	echo 'cpu memory' >"$CGROUPS/cgroup.controllers"
	printf '1\n20\n' >"$CGROUPS/cgroup.procs"
	touch "$CGROUPS/cgroup.subtree_control"
	delegate_cgroups
	[ ! -e "$CGROUPS/init" ]
	echo domain >"$CGROUPS/cgroup.type"
	delegate_cgroups
	[ "$(cat "$CGROUPS/init/cgroup.procs")" = $'1\n20' ]
	[ "$(cat "$CGROUPS/cgroup.subtree_control")" = '+cpu +memory' ]
}

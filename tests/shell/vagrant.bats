#!/usr/bin/env bats
# shellcheck disable=SC1090,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/vagrant/host.sh and vagrant/box/build.sh with stub commands.

load stubs

setup() {
	host=$BATS_TEST_DIRNAME/../../provision/vagrant/host.sh
	build=$BATS_TEST_DIRNAME/../../vagrant/box/build.sh
	run_dir=$BATS_TEST_TMPDIR/run
	mkdir -p "$run_dir"
	use_stubs
	# Tests must not change the packages and daemons of this machine
	for name in apt-get apt-cache systemctl virsh libvirtd virtlogd vagrant; do stub "$name" 'exit 1'; done
	stub dpkg-query "shift 3; printf 'installed %s\n' \"\$@\""
	stub id 'echo 0'
}

teardown() {
	if [[ -n ${started_pid:-} ]]; then kill "$started_pid" 2>/dev/null || true; fi
}

# run_host ARGUMENT - run host.sh with all files in the test folder, by default without systemd
run_host() {
	(
		source "$host"
		RUN_DIR=$run_dir CONF=$BATS_TEST_TMPDIR/qemu.conf DEVICE=${device:-/nonexistent} START_TIMEOUT_S=5
		systemd_runs() { [ -n "${systemd:-}" ]; }
		main "$@"
	)
}

# start_daemon NAME - start a process as if host.sh had done it, and save its ID in $started_pid
start_daemon() {
	start_program "$1"
	echo "$started_pid" >"$run_dir/redis-ha-$1.pid"
}

@test "if all packages are installed and libvirt answers, nothing changes, and root is not needed" {
	stub virsh 'exit 0'
	stub id 'echo 1000'
	run run_host install
	[ "$status" -eq 0 ]
	[ "$output" = $':: packages ok\n:: libvirt ok' ]
	refute grep -E '^(apt-get|libvirtd)' "$calls"
}

@test "Vagrant is installed if the distribution has a package" {
	stub dpkg-query 'exit 1'
	stub apt-get 'exit 0'
	stub apt-cache 'echo "  Candidate: 0.11.2-1"'
	stub virsh 'exit 0'
	run run_host install
	[ "$status" -eq 0 ]
	[ "${lines[0]}" = ':: packages changed' ]
	grep 'apt-get.* install .*libvirt-daemon-system.* vagrant vagrant-libvirt vagrant-hostmanager' "$calls"
}

@test "an installed Vagrant from another source is kept, also if apt has only heard of the package" {
	stub dpkg-query 'exit 1'
	stub apt-get 'exit 0'
	stub apt-cache 'echo "  Candidate: (none)"'
	stub virsh 'exit 0'
	run run_host install
	[ "$status" -eq 0 ]
	grep 'apt-get.* install .*libvirt-daemon-system' "$calls"
	refute grep 'apt-get.* install .*vagrant' "$calls"
}

@test "without Vagrant and its package, nothing is installed" {
	stub dpkg-query 'exit 1'
	stub apt-get 'exit 0'
	rm "$stubs/vagrant"
	for tool in bash dirname cat timeout awk; do ln -sf "$(command -v "$tool")" "$stubs/$tool"; done
	PATH=$stubs run run_host install
	[ "$status" -eq 2 ]
	[[ $output == *": this distribution has no package of Vagrant: install Vagrant from its website"* ]]
	refute grep 'apt-get.* install' "$calls"
}

@test "a user who is not root gets an error with the command" {
	stub dpkg-query 'exit 1'
	stub id 'echo 1000'
	run run_host install
	[ "$status" -eq 2 ]
	[[ $output == *": needs root: sudo ./inv vagrant.install"* ]]
	run run_host start
	[[ $output == *": needs root: sudo ./inv vagrant.install"* ]]
}

@test "without systemd, virtlogd and then libvirtd are started" {
	stub libvirtd "touch $BATS_TEST_TMPDIR/running"
	stub virtlogd 'exit 0'
	stub virsh "[ -e $BATS_TEST_TMPDIR/running ]"
	run run_host start
	[ "$status" -eq 0 ]
	[ "$output" = ':: libvirt changed' ]
	[ "$(grep -E '^(virtlogd|libvirtd)' "$calls")" = "$(printf '%s\n' \
		"virtlogd --daemon --pid-file $run_dir/redis-ha-virtlogd.pid" \
		"libvirtd --daemon --pid-file $run_dir/redis-ha-libvirtd.pid")" ]
}

@test "with systemd, the service is started, and never stopped" {
	systemd=yes
	stub systemctl "touch $BATS_TEST_TMPDIR/running"
	stub virsh "[ -e $BATS_TEST_TMPDIR/running ]"
	run run_host start
	[ "$output" = ':: libvirt changed' ]
	grep -q 'systemctl enable --now libvirtd.service' "$calls"
	refute grep -E '^(virtlogd|libvirtd)' "$calls"
	run run_host stop
	[ "$output" = ':: libvirt ok' ]
}

@test "a daemon that does not answer is an error after the timeout" {
	fast_clock
	stub libvirtd 'exit 0'
	stub virtlogd 'exit 0'
	run run_host start
	[ "$status" -eq 2 ]
	[[ $output == *": libvirtd does not answer after 5 s" ]]
}

@test "QEMU runs as root only if other users cannot use /dev/kvm" {
	device=$BATS_TEST_TMPDIR/kvm
	touch "$device"
	chmod 600 "$device"
	stub runuser 'exit 1'
	stub libvirtd "touch $BATS_TEST_TMPDIR/running"
	stub virtlogd 'exit 0'
	stub virsh "[ -e $BATS_TEST_TMPDIR/running ]"
	run_host start
	rm "$BATS_TEST_TMPDIR/running"
	run_host start
	[ "$(cat "$BATS_TEST_TMPDIR/qemu.conf")" = $'user = "root"\ngroup = "root"' ]
	chmod 666 "$device"
	rm "$BATS_TEST_TMPDIR/running" "$BATS_TEST_TMPDIR/qemu.conf"
	run_host start
	[ ! -e "$BATS_TEST_TMPDIR/qemu.conf" ]
}

@test "daemons are stopped only if host.sh has started them and no virtual machine exists" {
	run run_host stop
	[ "$output" = ':: libvirt ok' ]
	start_daemon libvirtd
	stub virsh 'echo somebodys-machine'
	run run_host stop
	[ "$output" = ':: libvirt ok' ]
	kill -0 "$started_pid"
	stub virsh 'exit 0'
	run run_host stop
	[ "$output" = ':: libvirt changed' ]
	wait_until has_ended "$started_pid"
}

@test "a pid file with the ID of another program stops no process" {
	start_daemon libvirtd
	mv "$run_dir/redis-ha-libvirtd.pid" "$run_dir/redis-ha-virtlogd.pid"
	stub virsh 'exit 0'
	run run_host stop
	[ "$output" = ':: libvirt ok' ]
	kill -0 "$started_pid"
}

@test "host.sh refuses a wrong argument" {
	run bash "$host" restart
	[ "$status" -eq 2 ]
	[ "$output" = 'host.sh: usage: host.sh install|start|stop' ]
}

# --- build.sh

@test "without root, build.sh names the command" {
	stub dpkg 'echo amd64'
	stub id 'echo 1000'
	run bash "$build" trixie "$BATS_TEST_TMPDIR/boxes"
	[ "$status" -eq 2 ]
	[ "$output" = 'build.sh: needs root: sudo ./inv vagrant.box' ]
}

@test "on another distribution, build.sh names the settings for other boxes" {
	stub dpkg 'exit 127'
	run bash "$build" trixie "$BATS_TEST_TMPDIR/boxes"
	[ "$status" -eq 2 ]
	[[ $output == *'only on Debian and Ubuntu for amd64; set vagrant.box, or vagrant.system'* ]]
}

@test "on arm64, build.sh names no box that exists only for x86-64" {
	stub uname 'echo aarch64'
	run bash "$build" trixie "$BATS_TEST_TMPDIR/boxes"
	[ "$status" -eq 2 ]
	[[ $output == *'set vagrant.box to a box for this machine, or use --provider docker' ]]
}

# --- name-servers.sh

@test "resolv.conf has the name servers of all DHCP leases, and is kept without a lease" {
	local leases=$BATS_TEST_TMPDIR/leases conf=$BATS_TEST_TMPDIR/resolv.conf
	names() {
		sh -c "$(sed "s#/run/systemd/netif/leases#$leases#; s#/etc/resolv.conf#$conf#g" \
			"$BATS_TEST_DIRNAME/../../vagrant/box/rootfs/usr/local/sbin/name-servers.sh")"
	}
	mkdir "$leases"
	printf 'ADDRESS=192.0.2.7\nDNS=192.0.2.1 192.0.2.2\nDOMAINNAME=example\n' >"$leases/2"
	printf 'ADDRESS=198.51.100.7\nDNS=198.51.100.1\n' >"$leases/3"
	names
	[ "$(cat "$conf")" = $'nameserver 192.0.2.1\nnameserver 192.0.2.2\nnameserver 198.51.100.1' ]
	rm "${leases:?}"/*
	names
	[ "$(wc -l <"$conf")" -eq 3 ]
}

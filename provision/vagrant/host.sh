#!/usr/bin/env bash
# Prepare this host for virtual machines: install Vagrant, libvirt and QEMU from the distribution's
# packages, and start libvirt with or without systemd.
# usage: host.sh install|start|stop
#   install  install packages, then start; needs root on Debian or Ubuntu, unless all is installed
#   start    start libvirt if it does not answer
#   stop     stop the daemons that this script has started, if there is no virtual machine
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=provision/common/lib.sh
source "$here/../common/lib.sh"
# shellcheck source=provision/common/packages.sh
source "$here/../common/packages.sh"

PATH=$PATH:/usr/sbin:/sbin
RUN_DIR=/run
CONF=/etc/libvirt/qemu.conf
DEVICE=/dev/kvm
START_TIMEOUT_S=30
# virtlogd first: virtual machines write their logs through it
DAEMONS=(virtlogd libvirtd)
PACKAGES=(libvirt-daemon-system libvirt-clients dnsmasq-base qemu-system-x86 qemu-utils openssh-client)
VAGRANT_PACKAGES=(vagrant vagrant-libvirt vagrant-hostmanager)

libvirt_answers() {
	timeout 10 virsh --connect "${LIBVIRT_DEFAULT_URI:-qemu:///system}" uri >/dev/null 2>&1
}

require_root() {
	[ "$(id -u)" = 0 ] || die "needs root: ${REDIS_HA_ROOT_CMD:-sudo ./inv} vagrant.install (members of the group libvirt do not need root afterwards)"
}

packages() {
	[ "$(package_family)" = apt ] ||
		die "supports only Debian and Ubuntu: install Vagrant, libvirt, QEMU and the plugin vagrant-libvirt yourself"
	local all=("${VAGRANT_PACKAGES[@]}" "${PACKAGES[@]}")
	if [ "$(apt_installed "${all[@]}" | wc -l)" -eq ${#all[@]} ]; then
		report packages ok
		return
	fi
	require_root
	quietly apt-get -qq update
	if apt_offers vagrant-libvirt; then
		PACKAGES+=("${VAGRANT_PACKAGES[@]}")
	elif ! have vagrant; then
		# Ubuntu 22.04 is the last release with a package
		die "this distribution has no package of Vagrant: install Vagrant from its website and the plugin vagrant-libvirt, then try again"
	fi
	install_packages "${PACKAGES[@]}"
}

# pid_of DAEMON - print the process ID if this script has started it and it still runs
pid_of() {
	local pid
	pid=$(cat "$RUN_DIR/redis-ha-$1.pid" 2>/dev/null) || return 0
	if [[ $(readlink "/proc/$pid/exe") == */"$1" ]]; then echo "$pid"; fi
}

# run_qemu_as_root - if only root can use /dev/kvm. Otherwise libvirt would probe QEMU again at every call
run_qemu_as_root() {
	if [ -e "$DEVICE" ] && [ -z "$(find "$DEVICE" -perm /o+rw)" ] && ! runuser -u libvirt-qemu -- test -w "$DEVICE" 2>/dev/null; then
		grep -Eq '^user *=' "$CONF" || printf 'user = "root"\ngroup = "root"\n' >>"$CONF"
	fi
}

start() {
	have virsh || die "virsh is missing: ${REDIS_HA_ROOT_CMD:-sudo ./inv} vagrant.install"
	if libvirt_answers; then
		report libvirt ok
		return
	fi
	require_root
	if systemd_runs; then
		quietly systemctl enable --now libvirtd.service
	else
		run_qemu_as_root
		for daemon in "${DAEMONS[@]}"; do
			[ -n "$(pid_of "$daemon")" ] || start_detached "$daemon"
		done
	fi
	within "$START_TIMEOUT_S" libvirt_answers || die "libvirtd does not answer after $START_TIMEOUT_S s"
	report libvirt changed
}

# start_detached DAEMON - start it without the file descriptors of this script, so that readers of the output do
# not wait for it
start_detached() {
	(cd / && exec "$1" --daemon --pid-file "$RUN_DIR/redis-ha-$1.pid" </dev/null >/dev/null 2>&1)
}

stop() {
	local pid machines result=ok
	if systemd_runs || [ -z "$(pid_of libvirtd)" ]; then
		report libvirt ok
		return
	fi
	machines=$(virsh --connect qemu:///system list --all --name) || die "cannot list the virtual machines, so libvirt keeps running"
	if [ -n "$machines" ]; then
		# Virtual machines still need it
		report libvirt ok
		return
	fi
	for daemon in libvirtd virtlogd; do
		pid=$(pid_of "$daemon")
		[ -z "$pid" ] || {
			kill "$pid"
			result=changed
		}
	done
	report libvirt "$result"
}

main() {
	case "$*" in
	install) packages && start ;;
	start | stop) "$1" ;;
	*) die "usage: host.sh install|start|stop" ;;
	esac
}

if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main "$@"; fi

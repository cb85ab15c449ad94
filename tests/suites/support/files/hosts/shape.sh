#!/usr/bin/env bash
# Give a container the traits of an ordinary server. Most take effect at its next boot.
# usage: shape.sh TRAIT [ARGUMENT...]
set -euo pipefail

install_packages() { DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends "$@" >/dev/null; }

# service NAME ORDER START [STOP] - enable a unit that runs a command at boot
service() {
	cat >"/etc/systemd/system/${1/@*/@}.service" <<-UNIT
		[Unit]
		$2
		[Service]
		Type=oneshot
		RemainAfterExit=yes
		ExecStart=/bin/sh -c '$3'
		ExecStop=/bin/sh -c '${4:-true}'
		[Install]
		WantedBy=multi-user.target
	UNIT
	systemctl enable --quiet "$1"
}

late_disk() {
	mkdir -p /srv/disk/lost+found /var/lib/redis
	service slow-disk DefaultDependencies=no 'sleep 12'
	echo '/srv/disk /var/lib/redis none bind,nofail,x-systemd.requires=slow-disk.service' >>/etc/fstab
}

# address ADDRESS DELAY
address() { service address '' "sleep $2; ip address add $1 dev eth0"; }

# second_address FIRST SECOND NETWORK - Docker may swap the names of the interfaces at each start
second_address() {
	local route="\$\$(ip route show $3 | cut -d \" \" -f 1-3)"
	service address Before=network.target "ip address add $1 dev eth0; ip address add $2 dev eth0; ip route replace $route src $2"
}

# vpn ADDRESS - ordered like WireGuard's unit
vpn() { service wg-quick@office After=network-online.target "ip address add $1 dev eth0" "ip address del $1 dev eth0"; }

private_tmpdir() { install_packages libpam-tmpdir; }

missing_locale() { echo LANG=en_US.UTF-8 | tee /etc/default/locale /etc/locale.conf >/dev/null; }

hardening() {
	service hardening Before=ssh.service 'mount -o remount,noexec /tmp; mount -o remount,hidepid=2 /proc'
	echo 'Defaults use_pty, timestamp_timeout=0, umask=077' >/etc/sudoers.d/hardening
	sed -i '/^Subsystem/d' /etc/ssh/sshd_config
}

# chatty_fish USER
chatty_fish() {
	install_packages fish
	echo 'echo Welcome; umask 077' >/etc/fish/conf.d/welcome.fish
	chsh --shell /usr/bin/fish "$1"
}

own_firewall() {
	install_packages ufw
	ufw allow 22,6379,26379/tcp
	ufw logging off
	ufw --force enable
}

rust_tools() {
	install_packages sudo-rs rust-coreutils
	ln -s /usr/lib/cargo/bin/sudo /usr/lib/cargo/bin/coreutils/* /usr/local/bin
}

"$@"

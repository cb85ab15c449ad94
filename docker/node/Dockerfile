# A node with systemd, sshd and sudo. `provision` installs Redis.
# Use only instructions of the legacy builder: Docker 20.10 uses it over the API.
ARG BASE_IMAGE=debian:trixie-slim
FROM ${BASE_IMAGE}

COPY rootfs/ /tmp/rootfs/
COPY ca/ /tmp/ca/

# rootfs is copied with cp, because COPY would change the mode of /etc to that of the checkout. With systemd,
# /etc/default/locale may be a dangling link.
# Official images have a policy-rc.d that prevents services from starting, and compressed package lists,
# which make apt slow. Both settings are removed.
# OpenSSH of Debian 12 does not know PerSourcePenalties.
# The package lists are kept, so `provision` fetches only changes.
RUN set -eu; \
	chmod -R u=rwX,go=rX /tmp/rootfs /tmp/ca; \
	cp -r --remove-destination /tmp/rootfs/. /; chmod 0440 /etc/sudoers.d/ops; \
	rm -f /usr/sbin/policy-rc.d /etc/apt/apt.conf.d/docker-*; \
	if [ -s /tmp/ca/host.crt ]; then \
		echo 'Acquire::https::CAInfo "/tmp/ca/host.crt";' >/etc/apt/apt.conf.d/99build; \
	fi; \
	apt-get update; \
	DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
		ca-certificates curl dbus iproute2 iputils-ping less nftables openssh-server procps \
		python3 sudo systemd-sysv; \
	mkdir -p /run/sshd; \
	/usr/sbin/sshd -t || sed -i '/^PerSourcePenalties/d' /etc/ssh/sshd_config.d/10-node.conf; \
	/usr/sbin/sshd -t; \
	rm -f /etc/ssh/ssh_host_* /etc/apt/apt.conf.d/99build; \
	/usr/local/lib/node/trust-ca.sh /tmp/ca/host.crt; \
	apt-get clean; \
	rm -r /tmp/rootfs /tmp/ca

# Disable units that wait for hardware, a console or the network, and timers that would disturb benchmarks.
# With an empty machine-id, each node creates its own at the first boot. The two .updated files prevent
# that boot from updating users, library cache and journal catalog again.
# The provider installs the key of ops for the user id 1000, which Ubuntu's image has given to another user.
RUN set -eu; \
	systemctl set-default multi-user.target; \
	systemctl mask \
		apt-daily-upgrade.timer apt-daily.timer dpkg-db-backup.timer e2scrub_all.timer \
		fstrim.timer systemd-tmpfiles-clean.timer \
		console-getty.service getty.target \
		dev-hugepages.mount sys-fs-fuse-connections.mount \
		systemd-firstboot.service systemd-networkd.service systemd-networkd.socket \
		systemd-resolved.service systemd-udevd.service systemd-udev-trigger.service \
		systemd-update-utmp.service systemd-journald-audit.socket; \
	systemctl enable ssh.service; \
	: >/etc/machine-id; \
	if taken=$(id -nu 1000 2>/dev/null); then userdel "$taken"; fi; \
	useradd --uid 1000 --create-home --shell /bin/bash --groups sudo,adm,systemd-journal ops; \
	install -d -m 0700 -o ops -g ops /home/ops/.ssh; \
	journalctl --update-catalog; \
	touch /etc/.updated /var/.updated

ENV container=docker
STOPSIGNAL SIGRTMIN+3
CMD ["/usr/local/lib/node/boot.sh"]

# docker/node/Dockerfile for Enterprise Linux. Version 8 needs EPEL for Valkey, and its sshd reads no drop-ins.
ARG BASE_IMAGE=almalinux:9
FROM ${BASE_IMAGE}

COPY rootfs/ /tmp/rootfs/

RUN set -eu; \
	dnf -y install dbus diffutils findutils iproute nftables openssh-server procps-ng sudo systemd tar util-linux; \
	if [ "$(rpm --eval '%{rhel}')" = 8 ]; then \
		dnf -y install epel-release; \
		sed -i '1i Include /etc/ssh/sshd_config.d/*.conf' /etc/ssh/sshd_config; \
	fi; \
	chmod -R u=rwX,go=rX /tmp/rootfs; \
	cp -r /tmp/rootfs/. /; chmod 0440 /etc/sudoers.d/ops; \
	sed -i '/^PerSourcePenalties/d' /etc/ssh/sshd_config.d/10-node.conf; \
	systemctl enable sshd.service; \
	useradd --create-home --groups adm,systemd-journal ops; \
	install -d -m 0700 -o ops -g ops /home/ops/.ssh

# The AppArmor profile of Ubuntu hosts keeps PAM from reading a file with mode 0000.
RUN chmod 0400 /etc/shadow

ENV container=docker
STOPSIGNAL SIGRTMIN+3
CMD ["/usr/local/lib/node/boot.sh"]

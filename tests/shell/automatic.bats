#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154  # text of files; variables of the helpers
# provision/hosts/automatic.sh: each program is found, and no longer after the fix that `doctor` names.

load stubs
load nodes

setup() {
	create_node
	systemd
	stub apt-config "cat $machine/apt.conf"
	stub apt-mark 'exit 0'
}

# add PATH LINE...
add() {
	mkdir -p "$(dirname "$machine$1")"
	printf '%s\n' "${@:2}" >>"$machine$1"
	chmod +x "$machine$1"
}

finds() { [ "$(bash "$provision/hosts/automatic.sh" "$machine" 2>&1)" = "${1:+:: $1}" ]; }

@test "unattended-upgrades counts if its timer runs and Redis is not excluded" {
	add /usr/bin/unattended-upgrade
	add /apt.conf 'APT::Periodic::Unattended-Upgrade "1";'
	finds ''
	touch "$enabled/apt-daily-upgrade.timer"
	finds 'unattended-upgrades: apt-daily-upgrade.timer'
	add /apt.conf 'Unattended-Upgrade::Package-Blacklist:: "redis";' 'Unattended-Upgrade::Automatic-Reboot "true";'
	finds 'automatic reboot: Unattended-Upgrade::Automatic-Reboot'
}

@test "dnf-automatic counts if it installs and Redis is not excluded" {
	touch "$enabled/dnf-automatic.timer"
	finds ''
	add /etc/dnf/automatic.conf 'apply_updates = yes'
	finds 'dnf-automatic: dnf-automatic.timer'
	add /etc/dnf/automatic.conf 'excludepkgs = redis* valkey*'
	finds ''
}

@test "needrestart counts in automatic mode, the default of Ubuntu" {
	add /usr/sbin/needrestart
	add /etc/needrestart/needrestart.conf '#$nrconf{restart} = "a";'
	finds ''
	add /etc/apt/apt.conf.d/99needrestart 'DPkg::Post-Invoke {"/usr/lib/needrestart/apt-pinvoke -m u || true"; };'
	finds 'needrestart: automatic mode'
	add /etc/needrestart/conf.d/redis.conf '$nrconf{override_rc}{qr(^redis)} = 0;'
	finds ''
}

@test "a cron job that restarts Redis is found, and harmless jobs are not" {
	add /etc/crontab '@reboot root redis-cli ping' '# systemctl restart redis' '@daily root apt-get update'
	finds ''
	add /etc/cron.d/night '0 3 * * * root service redis-server restart'
	finds 'scheduled restart: /etc/cron.d/night'
}

@test "a timer that upgrades packages counts if it is enabled" {
	add /etc/systemd/system/patch.timer
	add /etc/systemd/system/patch.service 'ExecStart=/usr/bin/dnf -y update'
	finds ''
	touch "$enabled/patch.timer"
	finds 'scheduled upgrade: /etc/systemd/system/patch.service'
}

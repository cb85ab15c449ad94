#!/usr/bin/env bash
# Find the programs that upgrade or restart Redis automatically. Changes nothing.
# usage: automatic.sh [ROOT]; prints `:: KIND: SOURCE` for each
set -u

ROOT=${1-}
SERVER='(redis|valkey)'
YES='(1|yes|true|on)'

found() { echo ":: $1: $2"; }

# has PATTERN FILE... - whether a line matches, apart from comments
has() { grep -qsiE "^[^#]*$1" "${@:2}"; }

enabled() { systemctl is-enabled --quiet "$1" 2>/dev/null; }

unattended_upgrades() {
	local settings
	[ -x "$ROOT/usr/bin/unattended-upgrade" ] && enabled apt-daily-upgrade.timer || return
	settings=$(apt-config dump)
	has 'Periodic::Unattended-Upgrade "[^0"]' <<<"$settings" && ! has 'Periodic::Enable "0"' <<<"$settings" || return
	has "Package-Blacklist:: \"[.*^]*$SERVER" <<<"$settings" || apt-mark showhold | has "$SERVER" ||
		found unattended-upgrades apt-daily-upgrade.timer
	! has "Automatic-Reboot \"$YES\"" <<<"$settings" || found 'automatic reboot' Unattended-Upgrade::Automatic-Reboot
}

dnf_automatic() {
	local file=$ROOT/etc/dnf/automatic.conf timer=dnf-automatic-install.timer
	if ! enabled "$timer"; then
		timer=dnf-automatic.timer
		enabled "$timer" && has "apply_updates *= *$YES" "$file" || return
	fi
	has "exclude(pkgs)? *=.*$SERVER" "$file" "$ROOT/etc/dnf/dnf.conf" || found dnf-automatic "$timer"
	! has 'reboot *= *when' "$file" || found 'automatic reboot' /etc/dnf/automatic.conf
}

# On Ubuntu its hook restarts services unless a mode is set.
needrestart() {
	local files=("$ROOT"/etc/needrestart/{needrestart.conf,conf.d/*.conf}) mode
	[ -x "$ROOT/usr/sbin/needrestart" ] && ! has "qr.*$SERVER" "${files[@]}" || return
	mode=$(sed -nE 's/^[^#]*nrconf\{restart\} *= *.([ail]).*/\1/p' "${files[@]}" 2>/dev/null | tail -n 1)
	if [ -z "$mode" ] && has ' -m u' "$ROOT/etc/apt/apt.conf.d/99needrestart"; then mode=a; fi
	[ "$mode" != a ] || found needrestart 'automatic mode'
}

# job FILE - only its name is printed: a command may contain a password
job() {
	local name=${1#"$ROOT"}
	! has "(restart +$SERVER|${SERVER}[a-z-]* +restart)" "$1" || found 'scheduled restart' "$name"
	! has '\b(apt(-get)? [^;&|]*upgrade|(dnf|yum)( +-[^ ]+)* +up(date|grade))\b' "$1" || found 'scheduled upgrade' "$name"
	! has '([ /=]reboot *($|[;&>])|shutdown +-r)' "$1" || found 'automatic reboot' "$name"
}

scheduled_jobs() {
	local file
	for file in "$ROOT"/etc/{crontab,cron.*/*,logrotate.d/*} "$ROOT"/var/spool/cron/{,crontabs/}*; do
		job "$file"
	done
	for file in "$ROOT"/etc/systemd/system/*.timer; do
		! enabled "${file##*/}" || job "${file%.timer}.service"
	done
}

main() {
	unattended_upgrades
	dnf_automatic
	needrestart
	scheduled_jobs
}

main </dev/null

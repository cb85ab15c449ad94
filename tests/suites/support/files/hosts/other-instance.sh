#!/usr/bin/env bash
# Give a Debian machine a German locale, and a Redis and a Sentinel that do not belong to redis-ha.
# usage: other-instance.sh install FOLDER | describe
#   install   start redis-server@shop with this `dir`, and redis-sentinel@shop
#   describe  print their processes, their files and their key
set -euo pipefail

PORT=6400
# As in copies of our files
HEADER='# Managed by redis-ha'

install_packages() {
	sed -i '\|/usr/share/locale|d' /etc/dpkg/dpkg.cfg.d/*
	apt-get -qq update
	DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends --reinstall \
		coreutils findutils libc-l10n locales redis-sentinel redis-server tar
	systemctl disable --now redis-server redis-sentinel
	rm -f /var/lib/redis/dump.rdb
}

start_instances() {
	install -d -o redis -g redis -m 750 "$1"
	printf '%s\n' "$HEADER" "port $PORT" 'bind 127.0.0.1' "dir $1" 'dbfilename dump-shop.rdb' 'save ""' \
		'appendonly yes' 'appenddirname shop-aof' >/etc/redis/redis-shop.conf
	printf '%s\n' "$HEADER" 'port 26400' 'bind 127.0.0.1' >/etc/redis/sentinel-shop.conf
	chown redis:redis /etc/redis/*-shop.conf
	systemctl enable --now redis-server@shop redis-sentinel@shop
	redis-cli -p "$PORT" set cart 3
	redis-cli -p "$PORT" save
	chown root /etc/redis/sentinel-shop.conf
}

describe() {
	systemctl show --property=MainPID,UnitFileState redis-server@shop redis-sentinel@shop
	find /etc/redis /var/lib/redis -path '*shop*' -printf '%p %u %g %m %s %C@\n' | sort
	[ "$(redis-cli -p "$PORT" get cart)" = 3 ]
}

case $1 in
install)
	install_packages
	start_instances "$2"
	localedef -i de_DE -f UTF-8 de_DE.UTF-8
	printf 'LANG=de_DE.UTF-8\nLANGUAGE=de\n' | tee /etc/default/locale /etc/environment
	;;
describe) describe ;;
esac

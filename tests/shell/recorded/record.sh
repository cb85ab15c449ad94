#!/usr/bin/env bash
# Record what apt or dnf answers while Redis is installed and upgraded; systems.bats replays it.
# usage: record.sh ubuntu-24.04|el8|el8-epel|el9|el10 >NAME.txt
# Run it in a throwaway container of Debian 13 with dnf, rpm and createrepo-c: it replaces the repositories.
# The programs are Debian's. The packages are empty, with names, versions and module streams modelled on each system.
set -euo pipefail

PROVISION=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../../provision")
WORK=$(mktemp -d)
REPOSITORY=$WORK/repository

# publish_rpm NAME VERSION
publish_rpm() {
	printf 'Name: %s\nVersion: %s\nRelease: 1\nSummary: -\nLicense: MIT\nBuildArch: noarch\n%%description\n%%files\n' "$@" >spec
	rpmbuild --quiet -bb --define "_rpmdir $REPOSITORY" spec
	createrepo_c --quiet "$REPOSITORY"
}

# publish_deb VERSION
publish_deb() {
	local name
	mkdir -p deb/DEBIAN
	for name in redis-{server,sentinel,tools}; do
		printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: -\nDescription: -\n' "$name" "$1" >deb/DEBIAN/control
		dpkg-deb --build deb "$REPOSITORY/$name.deb" >&2
		cat deb/DEBIAN/control
		sha256sum <"$REPOSITORY/$name.deb" | sed 's/^/SHA256: /; s/ *-$//'
		stat --printf "Filename: $name.deb\nSize: %s\n\n" "$REPOSITORY/$name.deb"
	done >"$REPOSITORY/Packages"
}

publish_stream() {
	cat >"$REPOSITORY/modules.yaml" <<-'YAML'
		---
		document: modulemd
		version: 2
		data: {name: redis, stream: "7", version: 1, context: a, arch: noarch, summary: Redis, description: Redis,
		  license: {module: [MIT]}, artifacts: {rpms: ["redis-0:7.2.7-1.noarch", "redis-0:7.2.8-1.noarch"]}}
		...
	YAML
	publish_rpm redis 7.2.7
}

# watch PROGRAM... - record their calls; the scripts find no other package manager
watch() {
	local name
	mkdir bin
	ln -s /usr/bin/* /usr/sbin/useradd bin
	rm bin/{apt-get,dnf,dpkg-query,rpm}
	rm -f bin/systemctl
	# shellcheck disable=SC2016  # a script: no unit runs
	install <(echo '[ "$1" = daemon-reload ]') bin/systemctl
	for name; do
		cat >"bin/$name" <<-SCRIPT
			#!/bin/bash
			echo "\\$ $name \$*" >>$WORK/record
			PATH=$PATH /usr/bin/$name "\$@" | tee -a $WORK/record
			status=\${PIPESTATUS[0]}
			printf '\n= %s\n' "\$status" >>$WORK/record
			exit "\$status"
		SCRIPT
		chmod +x "bin/$name"
	done
}

use_apt() {
	rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/*
	echo "deb [trusted=yes] file:$REPOSITORY ./" >/etc/apt/sources.list
	watch apt-get dpkg-query
}

use_dnf() {
	rm -rf /etc/dnf/modules.d/* /var/cache/dnf "$(rpm --eval '%{_dbpath}')"
	printf '[main]\nmodule_platform_id=platform:el\n[appstream]\nname=AppStream\nbaseurl=file://%s\n' "$REPOSITORY" >/etc/dnf/dnf.conf
	publish_rpm openssl 3.2.2
	watch dnf rpm
}

# scenario COMMAND... - install, let the command publish a newer version, and look for it
scenario() {
	PATH=$WORK/bin bash "$PROVISION/redis/1-provision.sh" || return 0
	"$@"
	PATH=$WORK/bin bash "$PROVISION/redis/upgrade.sh" --check --process redis=redis.service
}

main() {
	cd "$WORK"
	mkdir "$REPOSITORY"
	case $1 in
	ubuntu-24.04) use_apt && publish_deb 5:7.0.15-1build2 && scenario publish_deb 5:7.0.15-1ubuntu0.24.04.1 ;;
	el8) use_dnf && publish_rpm redis 5.0.3 && scenario true ;;
	el8-epel) use_dnf && publish_rpm redis 5.0.3 && publish_rpm valkey 8.0.2 && scenario publish_rpm valkey 8.0.3 ;;
	el9) use_dnf && publish_rpm redis 6.2.7 && publish_stream && scenario publish_rpm redis 7.2.8 ;;
	el10) use_dnf && publish_rpm valkey 8.0.2 && scenario publish_rpm valkey 8.0.3 ;;
	esac >&2
	tr -d '\r' <record | sed '/^$/d; /^(Reading database/d'
}

main "$@"

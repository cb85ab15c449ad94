#!/usr/bin/env bash
# Offer the Redis packages of Debian with a higher version, on a node.
# usage: repack.sh offer SUFFIX [sound|postinst|binary] | repack.sh withdraw|keep|undo
#   offer     create a local repository with the packages. `postinst` and `binary` break the
#             installation script or the program. apt then has no other source: it would need
#             seconds to read the lists of Debian after each change.
#   withdraw  empty the repository
#   keep      give apt the sources of the distribution again, and keep what is installed
#   undo      install the packages of the distribution again, without a restart
set -euo pipefail

FOLDER=/var/tmp/redis-ha-packages
SETTINGS=/etc/apt/apt.conf.d/99redis-ha-packages
NAMES=(redis-tools redis-server redis-sentinel)
[ ! -e /usr/bin/valkey-server ] || NAMES=("${NAMES[@]/redis/valkey}")

originals() {
	[ ! -d "$FOLDER/originals" ] || return 0
	mkdir -p "$FOLDER"/{originals,lists/partial,no-sources}
	(cd "$FOLDER/originals" && apt-get -qq download "${NAMES[@]}")
}

# repack DEB SUFFIX DEFECT - build the package with a higher version; print its entry in the list
repack() {
	local tree version file
	tree=$(mktemp -d)
	dpkg-deb -R "$1" "$tree"
	version=$(dpkg-deb -f "$1" Version)
	sed -i "s/$version/$version$2/" "$tree/DEBIAN/control"
	case $3:$1 in
	postinst:*redis-server*) printf '#!/bin/sh\necho broken on purpose\nexit 1\n' >"$tree/DEBIAN/postinst" ;;
	binary:*redis-tools*) printf '#!/bin/sh\nexit 1\n' >"$tree/usr/bin/redis-check-rdb" ;;
	esac
	file=$(dpkg-deb -f "$1" Package).deb
	dpkg-deb -Znone -b "$tree" "$FOLDER/$file" >/dev/null
	rm -r "$tree"
	dpkg-deb -f "$FOLDER/$file"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$FOLDER/$file")" \
		"$(sha256sum "$FOLDER/$file" | cut -d' ' -f1)"
}

offer() {
	originals
	for deb in "$FOLDER"/originals/*.deb; do repack "$deb" "$1" "${2:-sound}"; done >"$FOLDER/Packages"
	printf 'deb [trusted=yes] file:%s ./\n' "$FOLDER" >"$FOLDER/sources.list"
	printf 'Dir::%s "%s";\n' Etc::SourceList "$FOLDER/sources.list" Etc::SourceParts "$FOLDER/no-sources" \
		State::Lists "$FOLDER/lists" >"$SETTINGS"
}

withdraw() {
	: >"$FOLDER/sources.list"
}

keep() {
	rm "$SETTINGS"
}

undo() {
	withdraw
	trap 'rm -f /usr/sbin/policy-rc.d' EXIT
	apt-get -qq update
	printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
	chmod 755 /usr/sbin/policy-rc.d
	DEBIAN_FRONTEND=noninteractive apt-get -qq --allow-downgrades \
		-o Dpkg::Options::=--force-confold install "$FOLDER"/originals/*.deb >/dev/null
	rm -rf "$FOLDER" "$SETTINGS"
}

"$@"

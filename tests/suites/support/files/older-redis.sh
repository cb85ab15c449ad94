#!/usr/bin/env bash
# Replace the Redis of a Debian 13 node by that of Debian 12, and undo it. Redis must be stopped.
# usage: older-redis.sh install|restore
set -euo pipefail

PROGRAM=/usr/bin/redis-check-rdb
NEWER=/var/tmp/redis-newer
FOLDER=/var/tmp/redis-ha-older

# sources - create a package list of Debian 12 beside the configured one
sources() {
	local file
	mkdir -p "$FOLDER"/{parts,lists/partial,archives/partial}
	for file in /etc/apt/sources.list /etc/apt/sources.list.d/*; do
		[ ! -f "$file" ] || sed 's/trixie/bookworm/g' "$file" >"$FOLDER/parts/${file##*/}"
	done
}

# older_apt WORD... - run apt-get with this list, as if no package was installed
older_apt() {
	apt-get -qq -o Dir::State::status=/dev/null -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$FOLDER/parts" \
		-o Dir::State::Lists="$FOLDER/lists" -o Dir::Cache::archives="$FOLDER/archives" -o APT::Sandbox::User=root "$@"
}

fetch_older() {
	[ ! -e "$FOLDER/tree$PROGRAM" ] || return 0
	sources
	older_apt update
	(cd "$FOLDER" && older_apt download redis-tools)
	dpkg-deb -x "$FOLDER"/redis-tools_*.deb "$FOLDER/tree"
}

# The server is a link to this program
install_older() {
	fetch_older
	[ -e "$NEWER" ] || cp -a "$PROGRAM" "$NEWER"
	install -m 755 "$FOLDER/tree$PROGRAM" "$PROGRAM"
	# Redis 7.0 does not start with this rule; `provision` adds it again
	sed -i 's/ +client|setinfo//' /etc/redis/redis.conf
}

restore() {
	[ ! -e "$NEWER" ] || mv "$NEWER" "$PROGRAM"
}

case ${1-} in
install) install_older ;;
restore) restore ;;
*) exit 2 ;;
esac

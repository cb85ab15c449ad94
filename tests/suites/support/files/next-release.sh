#!/usr/bin/env bash
# Take a node from Debian 12 to 13, as its administrator would.
# usage: next-release.sh sources | next-release.sh upgrade
set -euo pipefail

sources() {
	find /etc/apt -path '/etc/apt/sources.list*' -type f -exec sed -i 's/bookworm/trixie/g' {} +
}

upgrade() {
	apt-get -qq update
	DEBIAN_FRONTEND=noninteractive apt-get -qq -o Dpkg::Options::=--force-confold full-upgrade
}

"$@"

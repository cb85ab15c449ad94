#!/usr/bin/env bash
# Decide between Redis and Valkey on a machine. To be sourced; needs lib.sh, layout.sh and packages.sh.

PROGRAM_FOLDER=/usr/bin

# has_product redis|valkey - whether its package is installed
has_product() {
	if have apt-get; then [ -n "$(apt_installed "$1-tools")" ]; else dnf_knows "$1"; fi
}

# runs_valkey - whether redis-server is our link to Valkey
runs_valkey() { [[ -e $PROGRAM_FOLDER/redis-server && $(readlink "$PROGRAM_FOLDER/redis-server") == valkey-server ]]; }

# offered_version PACKAGE - print the version in the repositories, or nothing
offered_version() {
	local family
	family=$(package_family)
	use_packages "$family"
	if [ "$family" = dnf ]; then
		dnf_offer "$1"
		return
	fi
	apt_update -o APT::Update::Error-Mode=any
	LC_ALL=C apt-cache "${SOURCES[@]}" policy "$1-server" | awk '$1 == "Candidate:" && $2 != "(none)" { print $2 }'
}

# product_obstacle - print why the machine cannot run the product of the inventory, or nothing
product_obstacle() {
	local other=valkey version
	[ -n "$SET_PRODUCT" ] || return 0
	[ "$SET_PRODUCT" = redis ] || other=redis
	if has_product "$other"; then
		echo "\`redis.product\` is $SET_PRODUCT, but the machine has ${other^}'s packages"
	elif [ "$SET_PRODUCT" = valkey ] && ! runs_valkey; then
		version=$(offered_version valkey) || exit
		version=${version#*:}
		[[ ${version%%.*} -ge 8 ]] || echo "the repositories have no Valkey 8 or newer${version:+, only $version}"
	fi
}

#!/usr/bin/env bash
# Install the packages of a Redis node, and create its user and folders.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
#   --root FOLDER  the node is a folder: no packages, and all files belong to the current user
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/enterprise.sh"

NAMED_CONFIGS='/etc/redis-sets/*/redis/*.conf'

packages() {
	local family obstacle
	if [ -n "$ROOT" ]; then
		server_program >/dev/null
		report packages ok
		return
	fi
	family=$(package_family)
	[[ -z $SET_INSTANCE || $family == apt ]] || die "\`instance\` needs Debian or Ubuntu, not Enterprise Linux"
	obstacle=$(product_obstacle)
	[ -z "$obstacle" ] || die "$obstacle"
	if [ "$family" != apt ]; then
		install_enterprise
	elif [ "$SET_PRODUCT" = valkey ] || runs_valkey; then
		install_debian valkey
		name_debian_valkey
		prevent_purge
	else
		install_debian redis
	fi
}

# install_debian redis|valkey - a unit of the packages that the set does not use would take its port at the next boot
install_debian() {
	if [ -n "$SET_INSTANCE" ]; then
		require_no_upgrade "$1-server"
		install_idle "$1-server.service" "$1"-{server,tools} openssl
		return
	fi
	if compgen -G "$NAMED_CONFIGS" >/dev/null; then require_no_upgrade "$1-sentinel"; fi
	if [ "$1" = valkey ]; then
		install_idle 'valkey-server.service valkey-sentinel.service' valkey-{server,sentinel,tools} openssl
	else
		install_packages redis-{server,sentinel,tools} openssl
	fi
}

# require_no_upgrade PACKAGE - refuse if its installation would replace the program of another Redis.
# That program is in redis-tools or valkey-tools, of which each package needs its own version.
require_no_upgrade() {
	local newer product=${1%-*}
	[ -z "$CHECK" ] && [ -z "$(apt_installed "$1")" ] && apt_knows "$product-tools" || return 0
	[ -n "$(apt_installed "$product"-{server,sentinel})" ] || return 0
	newer=$(newer_packages "$product-tools")
	[ -z "$newer" ] || die "installing $1 would also upgrade the other Redis on this machine: upgrade that one first"
}

# The packages create only the user redis.
users() {
	if [ -n "$ROOT" ] || id -u "$SET_ACCOUNT" >/dev/null 2>&1; then
		report users ok
		return
	fi
	due users || return 0
	quietly useradd --system --home-dir "$SET_DATA" --shell /usr/sbin/nologin "$SET_ACCOUNT"
	report users changed
}

# Redis and Sentinel rewrite their files through a temporary file, so they must own the folder and the files.
folders() {
	local wrong folder result=ok files=() wanted=("$SET_CONFIG 2770" "$SET_DATA 750")
	[ -n "$SET_INSTANCE" ] || wanted+=("/var/log/redis 2750")
	wrong=$(wrong_folders "${wanted[@]}")
	if [ -n "$wrong" ]; then
		due folders || return 0
		restore_link_target
		while read -r folder; do
			# shellcheck disable=SC2086  # words
			make_folder $folder "$SET_ACCOUNT" "$SET_GROUP"
		done <<<"$wrong"
		result=changed
	fi
	mapfile -t files < <(unwritable_files)
	if [ ${#files[@]} -gt 0 ]; then
		due folders || return 0
		[ -n "$ROOT" ] || writing "${files[0]}" chown "$SET_ACCOUNT:$SET_GROUP" "${files[@]}"
		writing "${files[0]}" chmod u+rw "${files[@]}"
		result=changed
	fi
	report folders "$result"
}

# restore_link_target - create the missing target of a linked data folder, but only if it was deleted
# under a running Redis. Otherwise its disk may be missing.
restore_link_target() {
	local real deleted
	[[ -L $ROOT$SET_DATA && ! -e $ROOT$SET_DATA ]] || return 0
	real=$(realpath -m "$ROOT$SET_DATA")
	deleted=(-lname "$real (deleted)")
	# In a sandbox, the folder was the root of a mount, and has lost its name
	[ -n "$ROOT" ] || deleted=(-user "$SET_ACCOUNT" -lname '* (deleted)')
	[ -n "$(find /proc/[0-9]*/cwd -maxdepth 0 "${deleted[@]}" 2>/dev/null)" ] ||
		die "$SET_DATA is a link to $real, which is missing: mount its disk, or create that folder"
	writing "$real" install -d "$real"
}

# unwritable_files - print the configuration files that their server does not own or cannot write
unwritable_files() {
	local user=$SET_ACCOUNT
	[ -z "$ROOT" ] || user=$(id -un)
	server_configs \( ! -user "$user" -o ! -perm -600 \)
}

# wrong_folders "PATH MODE"... - print the directories that are missing, or have the wrong owner or
# mode
wrong_folders() {
	local folder path mode user=$SET_ACCOUNT
	for folder in "$@"; do
		read -r path mode <<<"$folder"
		if [ -n "$ROOT" ]; then
			mode=700 user=$(id -un)
		fi
		[ "$(stat -Lc '%a %U' "$ROOT$path" 2>/dev/null)" = "$mode $user" ] || echo "$path $mode"
	done
}

main() {
	parse_role "$@"
	packages
	users
	folders
	[ -n "$ROOT" ] || label_folders
}

main "$@"

#!/usr/bin/env bash
# Install the packages of a web node, create its account and folders, and link its newest PHP.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
#   --root FOLDER  the node is a folder: no packages, and all files belong to the current user
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

ACCOUNT=site
# Links to the PHP programs, with names without a version
LINKS=/usr/local/lib/redis-ha
WEB=(nginx-light)
PHP=(php-fpm php-cli php-apcu php-curl php-gd php-igbinary php-intl php-mbstring php-mysql php-redis
	php-xml php-zip)
OTHERS=(composer ghostscript graphicsmagick mariadb-client mariadb-server poppler-utils unzip)
FOLDERS=(
	"/etc/redis-ha/web 755 root root"
	"/srv/site 2755 $ACCOUNT $ACCOUNT"
	"/srv/site/public 2755 $ACCOUNT $ACCOUNT"
)

packages() {
	if [ -n "$ROOT" ]; then
		report packages ok
		return
	fi
	[ "$(package_family)" = apt ] || die "the role web needs Debian: apt-get is missing"
	install_idle "nginx.service php*-fpm.service" "${WEB[@]}" "${PHP[@]}" "${OTHERS[@]}"
}

# programs - link the newest PHP
programs() {
	local newest name target result=ok
	[ -z "$ROOT" ] || return 0
	newest=$(newest_php)
	if [ -z "$newest" ]; then
		[ -n "$CHECK" ] || die "the package php-fpm did not install a php-fpm program"
		report programs due
		return
	fi
	for name in php-fpm php; do
		target=/usr/bin/php$newest
		[ "$name" = php ] || target=/usr/sbin/php-fpm$newest
		if [ "$(readlink "$LINKS/$name")" = "$target" ]; then continue; fi
		due programs || return 0
		writing "$LINKS" mkdir -p "$LINKS"
		writing "$LINKS/$name" ln -sfn "$target" "$LINKS/$name"
		result=changed
	done
	report programs "$result"
}

newest_php() {
	{ compgen -G '/usr/sbin/php-fpm[0-9]*' || true; } | sed 's/.*php-fpm//' | sort -V | tail -n 1
}

# The site's folders belong to its account. Existing folders are not changed.
folders() {
	local folder path result=ok
	for folder in "${FOLDERS[@]}"; do
		if [ -d "$ROOT${folder%% *}" ]; then continue; fi
		due folders || return 0
		# shellcheck disable=SC2086  # words
		make_folder $folder
		result=changed
	done
	for path in ${ROOT:+/run/redis-web /run/redis-web-php}; do
		[ -n "$CHECK" ] || writing "$ROOT$path" mkdir -p "$ROOT$path"
	done
	report folders "$result"
}

main() {
	umask 022
	parse_role "$@"
	packages
	account "$ACCOUNT" /srv/site
	programs
	folders
}

main "$@"

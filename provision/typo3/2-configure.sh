#!/usr/bin/env bash
# Set up or upgrade a TYPO3 site: settings, packages, database, pages and scheduler. See
# ../common/role.sh for the options. The folder of --payload has these files:
#   digest, version             the digest of the site's packages, and the version of TYPO3
#   composer.json, repositories only if the packages have changed
#   config.yaml                 the site configuration, for a site that has none
#   password, accounts.json     the administrator's password, and the passwords of all accounts
# For a user's own project it has different files: see project.sh.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

ACCOUNT=site
DATABASE=site
SOCKET=/run/mysqld/mysqld.sock
SITE=/srv/site
# The state of the installation: digests, the version, and Composer's files
DATA=/var/lib/redis-ha/site
CONSOLE=/usr/local/lib/redis-ha/typo3
STATE=/usr/local/share/redis-ha/php/bin/typo3-state.php
PHP=/usr/local/lib/redis-ha/php
REDIS_PASSWORD_FILE=/etc/redis-ha/typo3/redis-password
SENTINEL_PASSWORD=/etc/redis-ha/typo3/sentinel-password
OWN_PROJECT='"name": "redis-ha/site"'
# The SHA-256 digests of the web role's first page, in all releases
FIRST_PAGES=(
	b8b235b4745fc33b04ee098a388dfabefc30188c191286deeeb674e1356bb6b2
	3ce3eb2ca29721e7989fc9f94fccb35032c7cb1e94640bffd123a534c80f2090
)
# The files that Composer writes in the site's folder
COMPOSER_FILES=(vendor composer.json composer.lock public/index.php public/typo3)
# Set if the packages have changed, or an upgrade was interrupted
IS_NEW=
EXISTING=()

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/project.sh"

# as_site COMMAND... - run it as the site's account
as_site() {
	if [ -n "$ROOT" ]; then
		"$@"
	else
		runuser -u "$ACCOUNT" -- "$@"
	fi
}

console() { "$ROOT$CONSOLE" "$@"; }

# compare_packages - check whether the site has been set up with these packages
compare_packages() {
	if cmp -s "$PAYLOAD/digest" "$ROOT$DATA/digest"; then return; fi
	IS_NEW=yes
}

# prepare_packages - resolve new packages before any code of the site changes: this may fail without harm
prepare_packages() {
	[ -n "$IS_NEW" ] || return 0
	if [ -e "$ROOT$SITE/composer.json" ] && ! grep -qF "$OWN_PROJECT" "$ROOT$SITE/composer.json"; then
		die "$ROOT$SITE has another site: its composer.json does not belong to this environment"
	fi
	[ -z "$CHECK" ] || return 0
	[ -r "$PAYLOAD/composer.json" ] || die "--payload: no composer.json in $PAYLOAD"
	repositories
	remove_incomplete
	install_in_site composer.json 644 composer.json
	[ -e "$ROOT$DATA/version" ] || return 0
	composer update --no-install
	# Without a digest the next run installs packages, even if it returns to the old ones
	quietly rm -f "$ROOT$DATA/digest"
	# Close the site during the upgrade: pages of mixed versions would stay in the cache
	writing "$ROOT$DATA/closed" touch "$ROOT$DATA/closed"
}

# remove_incomplete - remove incomplete files of a killed Composer, because the next run would fail on them
remove_incomplete() {
	local lock=$ROOT$SITE/composer.lock
	[ ! -e "$ROOT$DATA/closed" ] || quietly rm -rf "$ROOT$SITE/vendor"
	[ ! -e "$lock" ] || [ "$(tail -n 1 "$lock")" = "}" ] || quietly rm "$lock"
}

packages() {
	if [ -z "$IS_NEW" ]; then
		report packages ok
		return
	fi
	due packages || return 0
	[ -e "$ROOT$DATA/closed" ] || composer update --no-install
	# Composer runs code of TYPO3 and of plugins, which must not mix old and new packages
	quietly rm -rf "$ROOT$SITE/var/cache" "$ROOT$SITE/vendor"
	composer install --no-dev --optimize-autoloader
	quietly rm -rf "$ROOT$SITE/var/cache"
	# The web server has to read public files, and some packages have modes that are too strict or too
	# open
	quietly chmod -R u+rwX,go=rX "$ROOT$SITE/vendor"
	remove_first_page
	report packages changed
}

# remove_first_page - the site replaces the page of the web role; an edited page stays
remove_first_page() {
	local page=$ROOT$SITE/public/index.html digest
	[ -f "$page" ] || return 0
	digest=$(sha256sum <"$page")
	if [[ " ${FIRST_PAGES[*]} " == *" ${digest%% *} "* ]]; then quietly rm "$page"; fi
}

# composer COMMAND OPTION... - print its last lines only if it fails, without its usage
composer() {
	local output result=0
	change_owner "$ACCOUNT"
	output=$(COMPOSER_HOME=$ROOT$DATA/composer COMPOSER_ALLOW_SUPERUSER=1 as_site \
		"$(type -P composer)" --working-dir="$ROOT$SITE" --no-interaction --no-ansi "$1" --no-progress "${@:2}" \
		2>&1 </dev/null) || result=$?
	change_owner root
	[ "$result" -ne 0 ] || return 0
	sed '/^ *$/d; /^[a-z]* \[--/d' <<<"$output" | tail -n 3 >&2
	die "composer $1 failed"
}

# change_owner ACCOUNT - give it Composer's files, and the directories that Composer writes to
change_owner() {
	[ -z "$ROOT" ] || return 0
	quietly chown "$1" "$SITE" "$SITE/public"
	find_composer_files
	[ ${#EXISTING[@]} -eq 0 ] || quietly chown -R "$1" "${EXISTING[@]}"
}

# find_composer_files - save the paths of Composer's existing files in EXISTING
find_composer_files() {
	local name
	EXISTING=()
	for name in "${COMPOSER_FILES[@]}"; do
		[ ! -e "$SITE/$name" ] || EXISTING+=("$SITE/$name")
	done
}

# rights - give the code to root, so that PHP cannot change it
rights() {
	[ -z "$ROOT" ] || return 0
	find_composer_files
	if [ ${#EXISTING[@]} -eq 0 ] || [ -z "$(find "${EXISTING[@]}" ! -user root -print -quit)" ]; then
		report rights ok
		return
	fi
	due rights || return 0
	change_owner root
	report rights changed
}

# repositories - replace the package directories with the ones in the payload
repositories() {
	[ -d "$PAYLOAD/repositories" ] || return 0
	quietly rm -rf "$ROOT$DATA/repositories"
	writing "$ROOT$DATA/repositories" cp -r "$PAYLOAD/repositories" "$ROOT$DATA/repositories"
	quietly chmod -R a+rX "$ROOT$DATA/repositories"
}

# install_in_site NAME MODE PATH - install a file of the payload for the site's account
install_in_site() {
	local file=$ROOT$SITE/$3 options=(-m "$2")
	[ -n "$ROOT" ] || options+=(-o "$ACCOUNT" -g "$ACCOUNT")
	writing "$file" replace_file "$file" "$PAYLOAD/$1" "${options[@]}"
}

# state - print none, half, done or strange: see typo3-state.php
state() {
	if [ -n "$ROOT" ]; then
		php "$ROOT$STATE" "$ROOT$SITE"
	else
		as_site "$PHP" "$STATE" "$SITE" "$SOCKET" "$DATABASE" "$ACCOUNT"
	fi
}

# set_up - set up a new site; an interrupted set-up starts again, because the site was not in use yet
set_up() {
	local state
	[ -n "$ROOT" ] || service_active mariadb || due setup || return 0
	state=$(state) || die "cannot determine the state of the site in $ROOT$SITE"
	case $state in
	done)
		report setup ok
		return
		;;
	none | half) IS_NEW=yes ;;
	*) die "$ROOT$SITE: pages without settings or account; restore config/system/settings.php" ;;
	esac
	due setup || return 0
	[ "$state" = none ] || reset_site
	run_setup
	report setup changed
}

reset_site() {
	quietly rm -f "$ROOT$SITE/config/system/settings.php"
	if [ -n "$ROOT" ]; then
		quietly rm -rf "$ROOT$SITE/var/sqlite"
	else
		quietly mariadb --execute "DROP DATABASE $DATABASE; CREATE DATABASE $DATABASE CHARACTER SET utf8mb4"
	fi
	report half-set-up changed
}

run_setup() {
	local password driver=(--driver=sqlite)
	read -r password <"$PAYLOAD/password"
	[ -n "$ROOT" ] || driver=(--driver=mysqliSocket --dbname="$DATABASE" --username="$ACCOUNT")
	# The database needs no password, but TYPO3 does not accept an empty one
	TYPO3_SETUP_ADMIN_PASSWORD=$password TYPO3_DB_PASSWORD=unused quietly console setup \
		--no-interaction --server-type=other "${driver[@]}" --project-name=redis-ha \
		--admin-username=admin --admin-email=admin@site.example
}

# site_file - install a site configuration if the site has none
site_file() {
	local file=config/sites/main/config.yaml
	if [ -e "$ROOT$SITE/$file" ]; then
		report config.yaml ok
		return
	fi
	due config.yaml || return 0
	as_site mkdir -p "$ROOT$SITE/${file%/*}"
	quietly chmod 2750 "$ROOT$SITE/config/sites" "$ROOT$SITE/config/sites/main"
	install_in_site config.yaml 640 "$file"
	report config.yaml changed
}

# schema - update the database for new packages
schema() {
	[ -n "$IS_NEW" ] || return 0
	due schema || return 0
	quietly console extension:setup
	quietly console upgrade:run --no-interaction
	report schema changed
}

# content - create missing pages, accounts and scheduler tasks
content() {
	local created options=()
	if [ -n "$CHECK" ] && [ -n "$IS_NEW" ]; then
		report content due
		return
	fi
	passwords_unchanged && options=(--known)
	created=$(console site:content ${CHECK:+--check} "${options[@]}" <"$PAYLOAD/accounts.json") ||
		die "cannot create the site's content: $(tail -n 1 <<<"$created")"
	if [ "$created" = 0 ]; then
		report content ok
	elif due content; then
		report content changed
	fi
	[ -n "$CHECK" ] || save_passwords_digest
}

# passwords_unchanged - compares digests, because checking a password against its hash is slow
passwords_unchanged() {
	[ "$(sha256sum <"$PAYLOAD/accounts.json")" = "$(cat "$ROOT$DATA/accounts" 2>/dev/null)" ]
}

save_passwords_digest() {
	passwords_unchanged && return
	(umask 077 && writing "$ROOT$DATA/accounts" write_line "$ROOT$DATA/accounts" "$(sha256sum <"$PAYLOAD/accounts.json")")
}

# reopen_site - after an upgrade, flush the caches and serve pages again
reopen_site() {
	[ -n "$IS_NEW" ] && [ -z "$CHECK" ] || return 0
	quietly console cache:flush
	reload_php
	writing "$ROOT$DATA/version" cp "$PAYLOAD/version" "$ROOT$DATA/version"
	writing "$ROOT$DATA/digest" cp "$PAYLOAD/digest" "$ROOT$DATA/digest"
	quietly rm -f "$ROOT$DATA/closed"
}

# reload_php - drop the old classes from its opcode cache; the process belongs to the role web
reload_php() {
	if service_active php; then service_reload php; fi
}

# stop_unneeded NAME UNIT - stop a service that the site does not need any more
stop_unneeded() {
	[[ " ${PROCESSES[*]-} " != *" $1 "* ]] || return 0
	add_units "$1=$2"
	# Under supervisord all processes are enabled
	service_active "$1" || { [ -z "$ROOT" ] && service_enabled "$1"; } || return 0
	due "$1" || return 0
	service_disable "$1"
	report "$1" changed
}

# remove_sentinel_password - PHP must not be able to read it if the site does not ask the Sentinels any more
remove_sentinel_password() {
	if [ -e "$FILES/files$SENTINEL_PASSWORD" ] || [ ! -e "$ROOT$SENTINEL_PASSWORD" ]; then return; fi
	due sentinel-password || return 0
	quietly rm "$ROOT$SENTINEL_PASSWORD"
	report sentinel-password changed
}

# set_up_sample - the site of redis-ha
set_up_sample() {
	require_processes
	[ -r "$PAYLOAD/digest" ] || die "--payload: no digest in $PAYLOAD"
	compare_packages
	prepare_packages
	install_files
	packages
	rights
	set_up
	site_file
	schema
	content
	reopen_site
}

main() {
	umask 022
	parse_role "$@"
	require_files
	add_units mariadb=mariadb.service
	add_units php=redis-web-php.service
	add_signal php=USR2
	local file has_new_settings=
	for file in "$SITE/config/system/redis.php" "$REDIS_PASSWORD_FILE"; do
		cmp -s "$FILES/files$file" "$ROOT$file" || has_new_settings=yes
	done
	if [ -e "$PAYLOAD/project/source" ]; then
		set_up_project
	else
		set_up_sample
	fi
	# The opcode cache would keep the old settings for 2 s, and Redis may change sooner. Idle workers
	# would keep their connections, which a rotation takes for clients with the old password.
	if [ -n "$has_new_settings" ] && [ -z "$CHECK" ]; then reload_php; fi
	stop_unneeded watch redis-site-watch.service
	stop_unneeded scheduler redis-site-scheduler.timer
	remove_sentinel_password
	run_processes
}

main "$@"

#!/usr/bin/env bash
# Set up the copy of a TYPO3 project. To be sourced by 2-configure.sh. The folder of --payload has:
#   project/source, code, database  digests of the inventory's sources, of the code and of the data
#   project/files                   exists if the editors' files were copied
#   after-import, after-import.sql  the script for the imported data, if there is one
# The code (project/code) and the dump (project/dump.gz) are in $DATA already.

UPLOADED=$DATA/project
OUTGOING=redis-site-outgoing.service
RULES=/etc/redis-ha/typo3/outgoing.nft
RULES_CHANGED=
FILE_OWNERS="$ACCOUNT:$ACCOUNT"

# set_up_project - each part only if it has changed; the site stays closed until all are complete
set_up_project() {
	require_no_other_site
	project_step code install_code
	cmp -s "$FILES/files$RULES" "$RULES" || RULES_CHANGED=yes
	install_files
	outgoing
	settings
	project_step database import_database
	[ ! -e "$PAYLOAD/project/files" ] || report files changed
	project_step source finish_project
}

# require_no_other_site - refuse to replace a site that neither `up` nor an earlier copy has created
require_no_other_site() {
	[ -e "$SITE/composer.json" ] && [ ! -e "$DATA/code" ] && [ ! -e "$DATA/closed" ] || return 0
	grep -qF "$OWN_PROJECT" "$SITE/composer.json" ||
		die "$SITE has another site: its composer.json does not belong to this environment"
}

# project_step NAME COMMAND - run it if the digest NAME has changed, and keep the new digest
project_step() {
	if cmp -s "$PAYLOAD/project/$1" "$DATA/$1"; then
		report "$1" ok
		return
	fi
	due "$1" || return 0
	writing "$DATA/closed" touch "$DATA/closed"
	"$2"
	writing "$DATA/$1" cp "$PAYLOAD/project/$1" "$DATA/$1"
	report "$1" changed
}

# install_code - replace the code, but keep this environment's settings, the logs and the editors'
# files
install_code() {
	[ -d "$UPLOADED/code" ] || die "the code is missing; \`typo3.sync\` copies it again"
	quietly rm -f "$DATA/digest" "$DATA/code"
	quietly find "$SITE" -mindepth 1 -maxdepth 1 ! -name var ! -name config ! -name public -exec rm -rf {} +
	quietly find "$SITE/public" -mindepth 1 -maxdepth 1 ! -name fileadmin ! -name typo3temp ! -name _assets -exec rm -rf {} +
	quietly find "$SITE/config" -mindepth 1 -maxdepth 1 ! -name sites ! -name system -exec rm -rf {} +
	quietly find "$SITE/config/sites" "$SITE/public/_assets" -mindepth 1 -delete
	quietly rm -rf "$SITE/var/cache" "$SITE/config/system/project.php"
	quietly mv "$UPLOADED/code/vendor" "$SITE/vendor"
	quietly merge "$UPLOADED/code" "$SITE"
	quietly rm -rf "$UPLOADED/code"
	private_code
}

# merge FROM TO - copy a folder into another one, whose folders keep their owners and modes
merge() { tar -C "$1" -c . | tar -C "$2" -x --no-overwrite-dir; }

# private_code - let only the site read its code, which may contain passwords for other systems
private_code() {
	quietly chown -R "root:$ACCOUNT" "$SITE/config/system"
	quietly find "$SITE" -mindepth 1 -maxdepth 1 ! -name public ! -name vendor ! -name var -exec chgrp -R "$ACCOUNT" {} + \
		-exec chmod -R o-rwx {} +
	quietly chown -R "$FILE_OWNERS" "$SITE/config/sites"
}

# settings - let TYPO3 write its settings, and create them if the project has none
settings() {
	local file=$SITE/config/system/settings.php key
	[ -z "$CHECK" ] || return 0
	if [ ! -e "$file" ]; then
		key=$(od -An -N48 -tx1 /dev/urandom | tr -d ' \n')
		writing "$file" write_line "$file" "<?php return ['SYS' => ['encryptionKey' => '$key']];"
	fi
	quietly chown "$FILE_OWNERS" "$file"
	quietly chmod 640 "$file"
}

# outgoing - block outgoing connections before any code of the project runs, or allow them again
outgoing() {
	local unit=/etc/systemd/system/$OUTGOING
	if [ ! -e "$FILES/files$unit" ]; then
		allow_outgoing
		return
	fi
	if [ -z "$RULES_CHANGED" ] && systemctl is-active --quiet "$OUTGOING"; then
		report outgoing ok
		return
	fi
	due outgoing || return 0
	quietly systemctl enable "$OUTGOING"
	quietly systemctl restart "$OUTGOING"
	report outgoing changed
}

# allow_outgoing - remove the rules and everything that depends on them
allow_outgoing() {
	local unit=/etc/systemd/system/$OUTGOING
	[ -e "$unit" ] || return 0
	due outgoing || return 0
	quietly rm -f /etc/systemd/system/redis-web-php.service.d/20-outgoing.conf
	quietly systemctl daemon-reload
	quietly systemctl disable --now "$OUTGOING"
	quietly rm -f "$unit" "$RULES"
	quietly systemctl daemon-reload
	report outgoing changed
}

# import_database - load the dump into an empty database, with the rights of the site's account only
import_database() {
	local output
	[ -e "$UPLOADED/dump.gz" ] || die "the dump is missing; \`typo3.sync\` copies it again"
	quietly rm -f "$DATA/database"
	quietly mariadb --execute "DROP DATABASE IF EXISTS $DATABASE; CREATE DATABASE $DATABASE CHARACTER SET utf8mb4;
		SET GLOBAL max_allowed_packet = 1073741824"
	output=$(gzip -dc "$UPLOADED/dump.gz" | as_site mariadb --max-allowed-packet=1G "$DATABASE" 2>&1) ||
		die "the dump does not load: ${output##*$'\n'}"
	after_import
	quietly rm "$UPLOADED/dump.gz"
}

# after_import - run the script of the inventory. If it fails, the site stays closed.
after_import() {
	local output script=$UPLOADED/after-import
	if [ -e "$PAYLOAD/after-import.sql" ]; then
		output=$(as_site mariadb "$DATABASE" 2>&1 <"$PAYLOAD/after-import.sql") ||
			die "typo3.after_import failed, the site stays closed: ${output##*$'\n'}"
	elif [ -e "$PAYLOAD/after-import" ]; then
		script=$SITE/var/after-import
		quietly install -m 700 -o "$ACCOUNT" "$PAYLOAD/after-import" "$script"
		output=$(cd "$SITE" && as_site "$script" 2>&1 </dev/null) ||
			die "typo3.after_import failed, the site stays closed: ${output##*$'\n'}"
		quietly rm "$script"
	fi
}

# finish_project - add missing tables and columns, publish assets, and open the site
finish_project() {
	local version
	read -r version <"$PAYLOAD/version"
	# In TYPO3 12 this command belongs to the extension manager, which a project may not have
	if [ "$version" != 12.4 ] || [ -d "$SITE/vendor/typo3/cms-extensionmanager" ]; then
		quietly console extension:setup
	fi
	if [ "${version%%.*}" -ge 14 ]; then
		quietly install -d -o "$ACCOUNT" -g www-data -m 2750 "$SITE/public/_assets_install"
		quietly console asset:publish
	fi
	quietly console cache:flush
	# The first requests would all try to create it
	quietly install -d -o "$ACCOUNT" -g "$ACCOUNT" -m 2750 "$SITE/var/lock"
	reload_php
	writing "$DATA/version" cp "$PAYLOAD/version" "$DATA/version"
	quietly rm -f "$DATA/closed"
}

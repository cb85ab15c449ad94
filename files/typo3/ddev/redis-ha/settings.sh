#!/usr/bin/env bash
#ddev-generated
# Include redis.php in TYPO3's additional.php, or take it out again. DDEV runs this with the add-on.
# usage: settings.sh add|remove
set -euo pipefail

FILE=$DDEV_APPROOT${DDEV_COMPOSER_ROOT#/var/www/html}/config/system/additional.php
# DDEV lists the file here only while the file has its signature
IGNORED=${FILE%/*}/.gitignore
# Only DDEV's containers have this path, so the line does nothing on other servers
SETTINGS=/mnt/ddev_config/redis-ha/redis.php
INCLUDE=$'\n'"if (getenv('IS_DDEV_PROJECT') && is_file('$SETTINGS')) { require '$SETTINGS'; }"
# DDEV replaces a file with its signature at every start
SIGNATURE='#ddev-generated'
KEPT='#kept-for-redis-ha'

# replace FILE OLD NEW - unless the file is missing
replace() {
	local text
	[ -e "$1" ] || return 0
	text=$(<"$1")
	[[ $text != *"$2"* ]] || printf '%s\n' "${text//"$2"/$3}" >"$1"
}

add() {
	local text end='\?>[[:space:]]*$'
	if [ ! -e "$FILE" ]; then
		echo "$FILE is missing: install TYPO3 with Composer, run \`ddev restart\`, and get the add-on again" >&2
		exit 1
	fi
	replace "$IGNORED" "$SIGNATURE" "$KEPT"
	replace "$FILE" "$SIGNATURE" "$KEPT"
	text=$(<"$FILE")
	[[ $text != *redis-ha/redis.php* ]] || return 0
	[[ ! $text =~ $end ]] || text=${text%'?>'*}
	printf '%s\n' "$text$INCLUDE" >"$FILE"
	echo "additional.php includes the settings for Redis. Install the TYPO3 extension redis_sentinel, then run \`ddev restart\`."
}

remove() {
	replace "$FILE" "$INCLUDE" ''
	replace "$FILE" "$KEPT" "$SIGNATURE"
	replace "$IGNORED" "$KEPT" "$SIGNATURE"
}

"$1"

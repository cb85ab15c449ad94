#!/usr/bin/env bash
#ddev-generated
# Include redis.php in TYPO3's additional.php, or take it out again. DDEV runs this with the add-on.
# usage: settings.sh add|remove
set -euo pipefail

FILE=$DDEV_APPROOT${DDEV_COMPOSER_ROOT#/var/www/html}/config/system/additional.php
# Only DDEV's containers have this path, so the line does nothing on other servers
SETTINGS=/mnt/ddev_config/redis-ha/redis.php
INCLUDE=$'\n'"if (getenv('IS_DDEV_PROJECT') && is_file('$SETTINGS')) { require '$SETTINGS'; }"
# DDEV replaces a file with its signature at every start
SIGNATURE='#ddev-generated'
KEPT='#kept-for-redis-ha'

add() {
	local text end='\?>[[:space:]]*$'
	if [ ! -e "$FILE" ]; then
		echo "$FILE is missing: install TYPO3 with Composer, run \`ddev restart\`, and get the add-on again" >&2
		exit 1
	fi
	text=$(<"$FILE")
	[[ $text != *redis-ha/redis.php* ]] || return 0
	[[ ! $text =~ $end ]] || text=${text%'?>'*}
	printf '%s\n' "${text//"$SIGNATURE"/$KEPT}$INCLUDE" >"$FILE"
	echo "additional.php includes the settings for Redis. Install the TYPO3 extension redis_sentinel, then run \`ddev restart\`."
}

remove() {
	local text
	[ -e "$FILE" ] || return 0
	text=$(<"$FILE")
	text=${text//"$INCLUDE"/}
	printf '%s\n' "${text//"$KEPT"/$SIGNATURE}" >"$FILE"
}

"$1"

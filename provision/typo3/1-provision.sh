#!/usr/bin/env bash
# Create the folders of a TYPO3 site. The node needs the role web.
# usage: 1-provision.sh [--check] [--root FOLDER]; see ../common/role.sh
#   --root FOLDER  the node is a folder: all files belong to the current user
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

ACCOUNT=site
# The web server's group, which can read the public folders
READER=www-data
# PHP runs as the site's account. It owns the directories that TYPO3 writes to, but not the code. In
# the settings directory it can create files, but cannot replace root's.
FOLDERS=(
	"/etc/redis-ha/typo3 755 root root"
	"/var/lib/redis-ha/site 755 root root"
	"/var/lib/redis-ha/site/composer 2750 $ACCOUNT $ACCOUNT"
	"/srv/site 2755 root $ACCOUNT"
	"/srv/site/config 2750 root $ACCOUNT"
	"/srv/site/config/sites 2750 $ACCOUNT $ACCOUNT"
	"/srv/site/config/system 3770 root $ACCOUNT"
	"/srv/site/var 2750 $ACCOUNT $ACCOUNT"
	"/srv/site/public 2750 root $READER"
	"/srv/site/public/_assets 2750 $ACCOUNT $READER"
	"/srv/site/public/fileadmin 2750 $ACCOUNT $READER"
	"/srv/site/public/typo3temp 2750 $ACCOUNT $READER"
)

# group - add the account to the web server's group: new sub-folders would lose the setgid bit otherwise
group() {
	[ -z "$ROOT" ] || return 0
	if grep -qw "$READER" <<<"$(id -nG "$ACCOUNT")"; then
		report group ok
		return
	fi
	due group || return 0
	quietly usermod --append --groups "$READER" "$ACCOUNT"
	report group changed
}

folders() {
	local folder path mode owner group result=ok
	for folder in "${FOLDERS[@]}"; do
		read -r path mode owner group <<<"$folder"
		# On a local node, all files have one owner
		[ -z "$ROOT" ] || mode=${mode/3770/2750}
		if has_rights "$ROOT$path" "$mode $owner $group"; then continue; fi
		due folders || return 0
		make_folder "$path" "$mode" "$owner" "$group"
		result=changed
	done
	report folders "$result"
}

# has_rights PATH "MODE OWNER GROUP"
has_rights() {
	if [ -n "$ROOT" ]; then
		[ "$(stat -c %a "$1" 2>/dev/null)" = "${2%% *}" ]
	else
		[ "$(stat -c '%a %U %G' "$1" 2>/dev/null)" = "$2" ]
	fi
}

main() {
	umask 022
	parse_role "$@"
	group
	folders
}

main "$@"

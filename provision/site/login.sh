#!/usr/bin/env bash
# Install the files of a site's login, or print which of them exist: `file own|foreign PATH`.
# usage: login.sh [--check] [--root FOLDER] --set NAME --folder FOLDER [--group GROUP] [--from FOLDER] NAME...
#   --group  the group that may read the files; without it they are private
#   --from   install the files of this folder, and keep a copy of each foreign one
#
# The site's account may own the folder or a parent, and swap any entry for a link at any time. So
# the script enters one folder after the other, and then uses only names in its working directory.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/layout.sh"

ROOT='' ENVIRONMENT='' FOLDER='' FROM='' MODE=600 GID=$(id -g)
# The checksum, the path and the set of each installed file. Sets without an instance share this record.
WRITTEN=$SET_STATE/site-logins

# enter NAME - change to a folder of the working directory, unless it is a link
enter() {
	local path=${PWD%/}/$1
	[ ! -L "$1" ] || die "$path is a link: name the real folder in \`site.logins\`"
	cd -P "./$1" 2>/dev/null || die "$path is not a folder"
	# The builtin would not ask the kernel
	[ "$(env pwd -P)" = "$path" ] || die "$path was moved or replaced meanwhile"
}

# enter_folder - change to FOLDER; fails if it is missing, and nothing is to be installed
enter_folder() {
	local names name
	cd -P "$ROOT/" || exit
	IFS=/ read -ra names <<<"${FOLDER#/}"
	for name in "${names[@]}"; do
		if [ ! -e "$name" ] && [ ! -L "$name" ]; then
			[ -n "$FROM" ] && [ -z "$CHECK" ] || return 1
			writing "${PWD%/}/$name" mkdir -- "$name"
		fi
		enter "$name"
		if [ "$MODE" = 640 ] && is_closed; then echo "note warning: the site's group may be unable to enter $PWD"; fi
	done
}

# is_closed - whether the working directory belongs to root, and its mode keeps the group out
is_closed() { [ -n "$(find . -maxdepth 0 -uid 0 ! -perm -o=x ! \( -gid "$GID" -perm -g=x \))" ]; }

# content NAME - print a file of up to 1 MiB; fails for a link, and does not wait for a pipe
content() { dd if="$1" iflag=nofollow,nonblock bs=1M count=1 status=none 2>/dev/null; }

# entry FILE - print its checksum and its path in FOLDER
entry() { echo "$(content "$1" | sha256sum | cut -d ' ' -f 1) $FOLDER/${1##*/}"; }

is_recorded() { grep -qsxF "$(entry "$1") $ENVIRONMENT" "$ROOT$WRITTEN"; }

is_current() {
	[ "$(stat -c '%a %u %g' "$1" 2>/dev/null)" = "$MODE $EUID $GID" ] &&
		[ "$(entry "$1")" = "$(entry "$FROM/$1")" ] && is_recorded "$1"
}

# other_instance NAME - print the file's line in the record of another instance; fails if there is none
other_instance() {
	local record
	for record in "$ROOT"/var/lib/redis-{ha,sets/*/state}/site-logins; do
		[ "$record" = "$ROOT$WRITTEN" ] || ! grep -sF "$(entry "$1") " "$record" || return 0
	done
	return 1
}

print_origin() {
	local other
	[ -L "$1" ] || [ ! -d "$1" ] || die "$FOLDER/$1 is a folder: move it away"
	[ -L "$1" ] || [ -e "$1" ] || return 0
	if is_recorded "$1"; then
		echo "file own $FOLDER/$1"
	elif other=$(other_instance "$1"); then
		die "$FOLDER/$1 belongs to the set ${other##* }: give each set its own folder in \`site.logins\`"
	else
		echo "file foreign $FOLDER/$1"
	fi
}

keep_foreign() {
	[ ! -L "$1" ] && [ -f "$1" ] && ! is_recorded "$1" || return 0
	local copy
	copy=$ROOT$SET_STATE/replaced/$(date +%F-%H%M%S)$FOLDER/$1
	writing "$copy" mkdir -p "${copy%/*}"
	content "$1" >"$copy" || die "cannot copy $FOLDER/$1 to $copy"
	echo "note the former $1 is in $copy"
}

# replace NAME - write the file in a private folder, and rename it into place
replace() (
	staging=$(mktemp -d .redis-ha.XXXXXX 2>&1) || die "cannot write $FOLDER: ${staging##*: }"
	enter "$staging"
	[[ -O . && $(stat -c %a .) == *700 && -z $(ls -A) ]] || die "$PWD is not private: choose a folder on a local disk"
	trap 'rm -f new; rmdir "../$staging"' EXIT
	writing "$FOLDER/$1" install -m "$MODE" "$FROM/$1" new
	# The `install` of Ubuntu 26.04 refuses a number that no group has
	writing "$FOLDER/$1" chgrp "$GID" new
	writing "$FOLDER/$1" sync new "$ROOT$WRITTEN"
	writing "$FOLDER/$1" mv -fT new "../$1"
)

install_file() {
	if is_current "$1"; then
		report "$1" ok
	elif due "$1"; then
		writing "$ROOT$SET_STATE" mkdir -p "$ROOT$SET_STATE"
		umask 077
		keep_foreign "$1"
		# First, so that the file counts as ours wherever a run is interrupted
		is_recorded "$FROM/$1" || echo "$(entry "$FROM/$1") $ENVIRONMENT" >>"$ROOT$WRITTEN"
		replace "$1"
		report "$1" changed
	fi
}

# use_group GROUP - a number needs no entry on this machine: it may be that of a container
use_group() {
	MODE=640 GID=$1
	[[ $1 =~ ^[0-9]+$ ]] || GID=$(getent group "$1" | cut -d : -f 3) ||
		die "there is no group $1: install the site's PHP first, or correct \`site.logins\`"
}

main() {
	local name
	while [[ ${1-} == --* ]]; do
		case $1 in
		--check) CHECK=1 ;;
		--root) ROOT=${2:?} && shift ;;
		--set) ENVIRONMENT=${2:?} && shift ;;
		--folder) FOLDER=${2:?} && shift ;;
		--from) FROM=${2:?} && shift ;;
		--group) use_group "${2:?}" && shift ;;
		*) die "unknown option $1" ;;
		esac
		shift
	done
	[ -n "$FOLDER" ] || die "--folder is needed"
	umask 022
	if enter_folder; then
		for name; do
			if [ -n "$FROM" ]; then install_file "$name"; else print_origin "$name"; fi
		done
	elif [ -n "$FROM" ]; then
		for name; do report "$name" due; done
	fi
}

main "$@"

#!/usr/bin/env bash
# Make a stopped Redis load a snapshot at its next start. With appendonly on, it would otherwise
# ignore the snapshot.
# usage: load-snapshot.sh --snapshot NAME --folder NAME --file NAME [--dump NAME] [OPTION of place.sh]...
#   --snapshot NAME  an RDB file in the data folder; it is not changed
#   --folder NAME, --file NAME  the settings `appenddirname` and `appendfilename`
#   --dump NAME  the setting `dbfilename`, if appendonly is off
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

SNAPSHOT=
FOLDER=
FILE=
DUMP=

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--snapshot) SNAPSHOT=${2:?} ;;
		--dump) DUMP=${2:?} ;;
		--folder) FOLDER=${2:?} ;;
		--file) FILE=${2:?} ;;
		*) parse_place "$@" ;;
		esac
		shift 2
	done
	[ -n "$SNAPSHOT" ] && [ -n "$FOLDER" ] && [ -n "$FILE" ] || die "--snapshot, --folder and --file are needed"
}

# create_aof FOLDER - create an append-only file with the snapshot as its base
create_aof() {
	mkdir -m 700 "$1" &&
		cp "$SNAPSHOT" "$1/$FILE.1.base.rdb" &&
		echo "file $FILE.1.base.rdb seq 1 type b" >"$1/$FILE.manifest" &&
		{ [ -n "$ROOT" ] || chown -R "$OWNER" "$1"; }
}

main() {
	local new
	parse "$@"
	cd "$ROOT$DATA"
	if [ -n "$DUMP" ]; then
		writing "$ROOT$DATA/$DUMP" replace_file "$DUMP" "$SNAPSHOT" -m 600 -o "${OWNER%:*}" -g "${OWNER#*:}"
		return
	fi
	require_no_data "$FOLDER"
	new=$FOLDER.new
	# An interrupted run may have left it
	rm -rf "$new"
	if ! create_aof "$new" 2>/dev/null; then
		rm -rf "$new"
		die "cannot copy $ROOT$DATA/$SNAPSHOT: it is missing, or the disk is full"
	fi
	rm -rf "$FOLDER"
	mv -T "$new" "$FOLDER"
}

main "$@"

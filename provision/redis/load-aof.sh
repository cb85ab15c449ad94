#!/usr/bin/env bash
# Make a stopped Redis load append-only files from elsewhere at its next start.
# usage: load-aof.sh --from NAME --manifest PATH --folder NAME --file NAME [OPTION of place.sh]...
#   --from NAME  the subdirectory of the data directory with the files; it becomes `appenddirname`
#   --manifest PATH  the manifest that lists these files
#   --folder NAME, --file NAME  the settings `appenddirname` and `appendfilename`
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/place.sh"

FROM=
MANIFEST=
FOLDER=
FILE=

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--from) FROM=${2:?} ;;
		--manifest) MANIFEST=${2:?} ;;
		--folder) FOLDER=${2:?} ;;
		--file) FILE=${2:?} ;;
		*) parse_place "$@" ;;
		esac
		shift 2
	done
	[ -n "$FROM" ] && [ -n "$MANIFEST" ] && [ -n "$FOLDER" ] && [ -n "$FILE" ] ||
		die "--from, --manifest, --folder and --file are needed"
}

main() {
	parse "$@"
	cd "$ROOT$DATA"
	writing "$ROOT$DATA/$FROM" cp "$MANIFEST" "$FROM/$FILE.manifest"
	[ -n "$ROOT" ] || chown -R "$OWNER" "$FROM"
	require_no_data "$FOLDER"
	rm -rf "$FOLDER"
	writing "$ROOT$DATA/$FOLDER" mv -T "$FROM" "$FOLDER"
}

main "$@"

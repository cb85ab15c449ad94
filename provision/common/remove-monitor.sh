#!/usr/bin/env bash
# Remove what the role `monitor` has installed. Its backups stay, and so does the account that owns them.
# usage: remove-monitor.sh [--check] [--root FOLDER]
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/role.sh"

is_ours() { grep -qs '^# Written by .redis-ha up.\.$' "$ROOT$UNIT_FOLDER/$1"; }

main() {
	local monitor=$SET_LABEL-monitor unit units=()
	parse_role "$@"
	is_ours "$monitor.service" || return 0
	echo "note removes the monitor and the backup timer; the backups stay"
	[ -z "$CHECK" ] || return 0
	for unit in "$SET_LABEL"-backup.{timer,service} "$monitor.service"; do
		is_ours "$unit" || continue
		systemd_disable "$unit"
		units+=("$ROOT$UNIT_FOLDER/$unit")
	done
	# Only these names, because `backup.folder` may be anywhere. The monitor's unit goes last, so
	# that an interrupted run starts again.
	rm -rf "$ROOT/etc/$monitor"/{changing,stopping,credentials.json} "$ROOT/opt/$monitor"/{current,release-*,server,server.new} "${units[@]}"
	rmdir "$ROOT"/{etc,opt}/"$monitor" 2>/dev/null || true
	quietly systemctl daemon-reload
}

main "$@"

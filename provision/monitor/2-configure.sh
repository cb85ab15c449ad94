#!/usr/bin/env bash
# Install redis-ha with the monitor and the backup timer, and take a first backup. See ../common/role.sh
# for the options. The folder of --payload has:
#   *.whl, requirements.txt, digest   the program
#   home, tools                       the folder of the services, and the programs that their commands need
#   backups, last-backup              with a timer: its folder, and `missing`, `unchecked` or `checked`
#   server/                           the server that checks backups, if the node lacks this version
# A new program is installed and tested beside the running one, before anything of that changes.
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/python.sh"

ACCOUNT=$SET_LABEL-monitor
FOLDER=/opt/$SET_LABEL-monitor
BACKUP=$SET_LABEL-backup
HAS_NEW_SERVER=

as_monitor() { (cd / && HOME=/nonexistent setpriv --reuid="$ACCOUNT" --regid="$ACCOUNT" --init-groups "$@"); }

install_tools() {
	local tool
	for tool in $(<"$PAYLOAD/tools"); do
		have "$tool" || install_packages "$tool"
	done
}

install_program() {
	local python release previous
	# A check has not installed Python
	python=$(monitor_python) || [ -n "$CHECK" ]
	# A virtual environment works with only one version of Python
	release=release-$(<"$PAYLOAD/digest")-${python##*/}
	previous=$(readlink "$FOLDER/current") || true
	if [ "$previous" = "$release" ] && [ -x "$FOLDER/current/bin/redis-ha" ]; then
		report program ok
		return
	fi
	due program || return 0
	if ! (build "$python" "$FOLDER/$release"); then
		rm -rf "${FOLDER:?}/$release"
		exit 2
	fi
	mark_pending restart monitor
	writing "$FOLDER/current" ln -sfT "$release" "$FOLDER/current"
	# A backup may still be running from the previous one
	find "$FOLDER" -maxdepth 1 -name 'release-*' ! -name "$release" ! -name "$previous" -exec rm -rf {} +
	report program changed
}

# build PYTHON FOLDER - create a virtual environment with redis-ha, and test it
build() {
	echo "note installing the monitor's libraries with pip; this can take two minutes"
	quietly "$1" -I -m venv --clear "$2"
	get_libraries "$2" install
	echo "note installing and testing the monitor"
	quietly "$2/bin/python" -I -m pip install "${PIP_OPTIONS[@]}" --no-index "$PAYLOAD"/*.whl
	quietly as_monitor "$2/bin/python" -I -c 'import redis_ha.backup.rdb, redis_ha.monitor.exporter, redis_ha.monitor.notifier'
	quietly as_monitor "$2/bin/redis-ha" help monitor
}

install_server() {
	local new=$FOLDER/server.new output
	[ -d "$PAYLOAD/server" ] && due server || return 0
	rm -rf "$new"
	writing "$new" cp -rT "$PAYLOAD/server" "$new"
	chmod -R 755 "$new"
	if ! output=$(as_monitor "$new/redis-server" --version 2>&1); then
		echo "note warning: the copy of $(<"$new/version") does not run here: ${output##*$'\n'}"
		rm -rf "$new"
		return
	fi
	rm -rf "$FOLDER/server"
	mv -T "$new" "$FOLDER/server"
	HAS_NEW_SERVER=yes
	report server changed
}

warn_without_server() {
	if [ -d "$FOLDER/server" ] || have redis-server || have valkey-server; then return; fi
	echo "note warning: backups stay unchecked, because no server of the Redis nodes runs here; put a" \
		"redis-server of their version into /usr/local/bin, or use a machine with their type of processor"
}

# make_backup_folder - create one outside the home. An existing one keeps its owner: it may have other uses.
make_backup_folder() {
	local folder
	folder=$(<"$PAYLOAD/backups")
	[[ $folder/ != "$(<"$PAYLOAD/home")"/* ]] || return 0
	if [ ! -e "$folder" ]; then
		due backup-folder || return 0
		make_folder "$folder" 700 "$ACCOUNT" "$ACCOUNT"
		report backup-folder changed
	fi
	[ -n "$CHECK" ] || as_monitor test -w "$folder" ||
		die "the user $ACCOUNT cannot write $folder: give it that folder with \`chown -R\`, or change \`backup.folder\`"
}

# needs_backup - not in every run, because each backup displaces an older one
needs_backup() {
	case $(<"$PAYLOAD/last-backup"):$HAS_NEW_SERVER in
	missing:* | unchecked:yes) return 0 ;;
	esac
	! service_enabled backup-timer
}

# take_backup - a failure must not end a rotation or a change of TLS. The monitor reports it too.
take_backup() {
	[ -z "$CHECK" ] && needs_backup || return 0
	echo "note taking a backup"
	if systemctl start "$BACKUP.service" 2>/dev/null; then
		report backup changed
	else
		echo "note warning: the backup failed; \`journalctl -u $BACKUP\` there says why"
	fi
}

remove_timer() {
	[ -e "$UNIT_FOLDER/$BACKUP.timer" ] && due backup-timer || return 0
	systemd_disable "$BACKUP.timer"
	mark_pending reload daemon-reload
	rm -f "$UNIT_FOLDER/$BACKUP".{service,timer}
	report timer-removal changed
}

main() {
	# The services run as another user, and have to read the files
	umask 022
	parse_role "$@"
	require_files
	require_processes
	[ -s "$PAYLOAD/digest" ] || die "--payload: no digest of a program in $PAYLOAD"
	account "$ACCOUNT" "$(<"$PAYLOAD/home")"
	install_tools
	[ ! -e "$PAYLOAD/backups" ] || make_backup_folder
	install_program
	if [ -e "$PAYLOAD/backups" ]; then
		install_server
		warn_without_server
		install_files
		# Before the monitor starts, or it would report that there is none
		take_backup
	else
		remove_timer
		install_files
	fi
	run_processes
	# The credentials have the new nodes now
	[ -n "$CHECK" ] || rm -f "/etc/$SET_LABEL-monitor/changing"
}

if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main "$@"; fi

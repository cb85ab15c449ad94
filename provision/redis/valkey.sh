#!/usr/bin/env bash
# Give Valkey the program and unit names of Redis, so that all other files work unchanged. Its own
# units stay disabled. To be sourced; needs role.sh.

PACKAGE_UNITS=/lib/systemd/system
LINKED_PROGRAMS=(sentinel cli benchmark check-rdb check-aof server)
# A purge of redis-tools runs a script that deletes Redis's user and folders, in which Valkey has its data. dpkg reads
# this option before each change, so the script is gone before it could run.
PURGE_OPTION='pre-invoke=rm -f /var/lib/dpkg/info/redis-tools.postrm 2>/dev/null || true'

# prevent_purge - a named set has folders of its own
prevent_purge() {
	local file=$ROOT/etc/dpkg/dpkg.cfg.d/keep-valkey-data
	[ -z "$SET_INSTANCE" ] || return 0
	if grep -qsxF "$PURGE_OPTION" "$file"; then
		report dpkg ok
		return
	fi
	due dpkg || return 0
	writing "$file" write_line "$file" "$PURGE_OPTION"
	report dpkg changed
}

# link_valkey - the server comes last, so that an interrupted run starts again
link_valkey() {
	local name
	for name in "${LINKED_PROGRAMS[@]}"; do
		[ -e "$PROGRAM_FOLDER/redis-$name" ] || quietly ln -sf "valkey-$name" "$PROGRAM_FOLDER/redis-$name"
	done
}

# has_links - removing the package redis-tools deletes four of them
has_links() {
	local name
	for name in "${LINKED_PROGRAMS[@]}"; do
		[[ -e $PROGRAM_FOLDER/redis-$name || -L $PROGRAM_FOLDER/redis-$name ]] || return 1
	done
}

# name_debian_valkey - a named set has units of its own, and needs only the links
name_debian_valkey() {
	if runs_valkey && has_links && [[ -n $SET_INSTANCE || -e $UNIT_FOLDER/redis-server.service ]]; then
		report valkey ok
		return
	fi
	due valkey || return 0
	link_valkey
	if [ -z "$SET_INSTANCE" ]; then
		copy_unit sentinel@ sentinel-%i
		copy_unit sentinel sentinel
		copy_unit server redis # last: an interrupted run starts again
		quietly systemctl daemon-reload
	fi
	report valkey changed
}

# copy_unit SERVICE CONFIGURATION - copy a unit of the package, with its sandbox. The description marks it as ours.
copy_unit() {
	local text unit=$UNIT_FOLDER/redis-$1.service
	text=$(sed -E -e '/^(#|Documentation=|Alias=sentinel)/d' -e 's/valkey/redis/g' \
		-e "s/^Description=.*/Description=redis-${1%@} with $2.conf/" "$PACKAGE_UNITS/valkey-$1.service")
	writing "$unit" write_line "$unit" "$text"
}

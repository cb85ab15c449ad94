#!/usr/bin/env bash
# Remove the guard, the scripts and the drop-ins of redis-ha from a machine. Redis and Sentinel keep running.
# usage: leave.sh [--keep-shared] [--check] [--root FOLDER]; prints a note for each file
#   --keep-shared  another set still needs the kernel settings and the link to Python
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/role.sh"

GUARD=$SET_PREFIX-guard.service
HEADER='^# (Managed by redis-ha|(Directives|Master) of the inventory:|.*`provision. keeps )'

# remove PATH... - remove the paths that exist, and any redis-ha or drop-in directory that is left
# empty
remove() {
	local path
	for path in "$@"; do
		[ ! -e "$path" ] || echo "note removes ${path#"$ROOT"}"
		if [ -n "$CHECK" ] || [ ! -d "${path%/*}" ]; then continue; fi
		writing "$path" rm -rf "$path"
		case ${path%/*} in */redis-ha | */redis-sets/* | *.service.d) rmdir --ignore-fail-on-non-empty "${path%/*}" ;; esac
	done
}

# Remove the units before the scripts that they run: a server may restart at any time.
remove_units() {
	if [ -z "$CHECK" ] && [ -e "$ROOT$UNIT_FOLDER/$GUARD" ]; then systemd_disable "$GUARD"; fi
	remove "$ROOT$UNIT_FOLDER/$GUARD"
	if [ -n "$SET_INSTANCE" ]; then
		remove "$ROOT$UNIT_FOLDER/$SET_PREFIX"-{server,sentinel,sentinel@}.service.d/"$SET_DROP_IN"
	else
		remove "$ROOT$UNIT_FOLDER"/*.service.d/{10-redis-ha,20-redis-ha-limits}.conf
	fi
	[ -n "$CHECK" ] || quietly systemctl daemon-reload
}

remove_files() {
	remove "$ROOT$SET_SCRIPTS"/{{block-promotion,check-data,data-disk,guard,hold,info-period,mend-aof,{redis,sentinel}-{address,config,hook}}.sh,transactions.py,redis-repair,redis_repair,redis-guard,redis_guard,release}
	remove "$ROOT"{"$SET_CONFIG","$SET_TOOL_CONFIG"}/guard.conf
	remove "$ROOT$SET_STATE"/{guard,replication,due,inventory.json,identity,access.json,credentials,set.json,sites.json,caches.json}
}

remove_shared() {
	remove "$ROOT"/etc/{sysctl.d/60-redis-ha.conf,tmpfiles.d/redis-ha.conf} "$ROOT/usr/local/lib/redis-ha/bin"
}

# remove_headers - turn the configuration files that redis-ha rendered into ordinary ones
remove_headers() {
	local file
	while read -r file; do
		grep -qsE "$HEADER" "$file" || continue
		echo "note removes the header of ${file#"$ROOT"}"
		[ -n "$CHECK" ] || writing "$file" sed -E -i "/$HEADER/d" "$file"
	done < <(server_configs)
}

main() {
	local keeps_shared=
	if [ "${1-}" = --keep-shared ]; then
		keeps_shared=yes
		shift
	fi
	parse_role "$@"
	remove_units
	remove_files
	[ -n "$keeps_shared" ] || remove_shared
	remove_headers
}

main "$@"

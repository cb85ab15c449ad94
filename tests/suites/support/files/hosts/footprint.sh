#!/usr/bin/env bash
# Print the files, the processes and the firewall rules of one set, except what changes with its data.
# usage: footprint.sh INSTANCE   empty for the set without a name
set -uo pipefail

prefix=redis${1:+-$1}
units=("$prefix"-{server,sentinel,sentinel@,guard,proxy,firewall}.service)
if [ -n "$1" ]; then
	folders=({/etc,/usr/local/lib}/redis-sets/"$1" "/var/lib/redis-sets/$1/state")
	data=/var/lib/redis-sets/$1/data
else
	folders=(/etc/redis{,-ha,-proxy} {/usr/local,/var}/lib/redis-ha)
	data=/var/lib/redis
fi
for unit in "${units[@]}"; do folders+=("/etc/systemd/system/$unit"{,.d}); done

# A machine has only some of these
find "${folders[@]}" /etc/sysctl.d -type f ! -name '*.pyc' \( ! -path '*/guard/*' -o -path '*/maintenance/*' \) \
	-printf '%p %u:%g %m %s %T@\n' 2>/dev/null | sort
find "$data" -maxdepth 1 -type d -printf '%p %u:%g %m %i\n' 2>/dev/null | sort
nft list table inet "redis_${1:-ha}_firewall" 2>/dev/null
systemctl show --property=Id,MainPID,InvocationID,UnitFileState "${units[@]/@/}"

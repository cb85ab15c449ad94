#!/usr/bin/env bash
# Check whether Redis can be installed on an existing machine. Changes nothing but the caches of packages.
# usage: examine.sh --ports PORT,... --units UNIT,... [--address ADDRESS] [--all-ports PORT,...] [--scripts yes]
#                   [--needs NEED,...]
#   --address    the address on which its servers listen
#   --all-ports  the ports of all servers in the set, to which this machine's servers connect
#   --scripts    Sentinel runs scripts
#   --needs      what is about to be installed: server, python or firewall
# Prints a line for each fact:
#   addresses ADDRESS...       this machine has these addresses, but not the one in --address
#   clock SECONDS              the time of this machine (epoch), halfway through its downloads
#   unwritable FOLDER REASON   a file system is full or read-only
#   server UNIT PROGRAM PLACE  a Redis or Sentinel of another tool has one of the ports or units
#   enterprise                 a named set cannot be installed on this distribution
#   product REASON             the machine cannot run the product of the inventory
#   selinux COMMAND            SELinux would block a server; this command allows what it needs
#   packages REASON            the machine lacks packages for --needs, and cannot get them
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/layout.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/packages.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/product.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/python.sh"

PORTS=
UNITS=
ADDRESS=
ALL_PORTS=
SCRIPTS=
NEEDS=
LACKING=
PROC=${PROC:-/proc}
# This tool installs this file with each Redis, and info-period.sh beside it with each Sentinel.
OURS=${OURS:-$SET_SCRIPTS/mend-aof.sh}
FOLDERS=(/etc /var/lib)
# The minimum free space for packages and configuration
FREE_KIB=51200
# The ports of the type redis_port_t in the distributions' policy
SELINUX_PORTS=(6379 16379 26379)

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--ports) PORTS=,${2:?}, ;;
		--units) UNITS=,${2:?}, ;;
		--address) ADDRESS=${2:?} ;;
		--all-ports) ALL_PORTS=${2:?} ;;
		--scripts) SCRIPTS=${2:?} ;;
		--needs) NEEDS=,${2:?}, ;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
	[ -n "$PORTS" ] && [ -n "$UNITS" ] || die "--ports and --units are needed"
}

# The same test as before each start of a server. Without `ip`, addresses are compared as text.
address() {
	local own
	[ -n "$ADDRESS" ] || return 0
	own=$(hostname -I 2>/dev/null) || own=
	if have ip; then
		[[ $(ip route get "$ADDRESS" 2>/dev/null) != local* ]] || return 0
	elif [[ -z $own || " $own " == *" $ADDRESS "* ]]; then
		return 0
	fi
	own=${own% }
	echo "addresses ${own:-unknown}"
}

unwritable() {
	local folder probe output
	for folder in "${FOLDERS[@]}"; do
		if ! output=$(LC_ALL=C mktemp "$folder/.redis-ha.XXXXXX" 2>&1); then
			echo "unwritable $folder ${output##*: }"
			continue
		fi
		probe=$output
		rm -f "$probe"
		if [ "$(df --output=avail -k "$folder" | tail -n 1)" -lt "$FREE_KIB" ]; then
			echo "unwritable $folder less than $((FREE_KIB / 1024)) MiB are free"
		fi
	done
}

# A server's command line may contain a password, so only the program and its address are printed.
servers() {
	local folder name unit words place
	for folder in "$PROC"/[0-9]*; do
		read -r name 2>/dev/null <"$folder/comm" || continue
		case $name in redis-server | redis-sentinel | valkey-server | valkey-sentinel) ;; *) continue ;; esac
		unit=$(sed -n '$s|.*/||p' "$folder/cgroup" 2>/dev/null) || continue
		read -ra words < <(tr '\0' ' ' <"$folder/cmdline") || true
		place=
		[[ ${words[1]-} =~ ^[^=]*:[0-9]+$ ]] && place=${words[1]}
		if [[ $UNITS == *",$unit,"* || $PORTS == *",${place##*:},"* ]]; then
			echo "server ${unit:--} $name ${place:--}"
		fi
	done
}

# is_redis_port PORT - whether SELinux lets Redis listen on it and connect to it
is_redis_port() {
	local range
	[[ " ${SELINUX_PORTS[*]} " != *" $1 "* ]] || return 0
	for range in $(semanage port --list 2>/dev/null | sed -n 's/^redis_port_t  *tcp//p' | tr , ' '); do
		if [ "${range%-*}" -le "$1" ] && [ "$1" -le "${range#*-}" ]; then return 0; fi
	done
	return 1
}

selinux() {
	local port notify
	[ "$(getenforce 2>/dev/null)" = Enforcing ] || return 0
	# Without this boolean the policy does not confine Redis
	notify=$(getsebool redis_enable_notify 2>/dev/null) || return 0
	for port in ${ALL_PORTS//,/ }; do
		is_redis_port "$port" && continue
		have semanage || echo "selinux dnf install policycoreutils-python-utils"
		echo "selinux semanage port -a -t redis_port_t -p tcp $port"
	done
	if [ -n "$SCRIPTS" ] && [[ $notify == *off ]]; then
		echo "selinux setsebool -P redis_enable_notify on"
	fi
}

# product - only a machine with a server of ours gets the packages
product() {
	local obstacle
	[ -n "$ADDRESS" ] || return 0
	# It fails without a package index, for which LACKING has the advice
	obstacle=$(product_obstacle) || [ -n "$LACKING" ]
	[ -z "$obstacle" ] || echo "product $obstacle"
}

missing_packages() {
	if [[ $NEEDS == *,server,* ]] && ! have redis-server && ! have valkey-server; then
		printf '%s\n' "${SET_PRODUCT:-redis}-server"
		[ -n "$SET_INSTANCE" ] || echo "${SET_PRODUCT:-redis}-sentinel"
		have openssl || echo openssl
	fi
	[[ $NEEDS != *,python,* ]] || has_python || echo python3
	[[ $NEEDS != *,firewall,* ]] || have nft || have firewall-cmd || echo nftables
}

packages() {
	local names output
	mapfile -t names < <(missing_packages)
	[ ${#names[@]} -gt 0 ] || return 0
	output=$(require_packages "${names[@]}" 2>&1) || echo "packages ${output##*"${0##*/}": }"
}

main() {
	local start_s
	parse "$@"
	start_s=$(date +%s)
	LACKING=$(packages)
	address
	echo "clock $(((start_s + $(date +%s)) / 2))"
	[ -z "$SET_INSTANCE" ] || have apt-get || echo enterprise
	unwritable
	product
	selinux
	[ -e "$OURS" ] || [ -e "${OURS%/*}/info-period.sh" ] || servers
	[ -z "$LACKING" ] || echo "$LACKING"
}

main "$@"

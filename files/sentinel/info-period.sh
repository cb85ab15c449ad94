#!/usr/bin/env bash
# Set the periods of INFO and PING in a new Sentinel process. Its configuration file cannot hold them.
# With shorter ones it notices sooner that a master has restarted, or does not answer.
# usage: info-period.sh FOLDER [PORT]
#   FOLDER  the folder of the configuration
#   PORT    the port, for a unit redis-sentinel@PORT
set -euo pipefail

# redis-ha installs this script with the periods for `sentinel.handover` of the inventory
INFO_MS=2000
PING_MS=1000
TIMEOUT_S=5

# setting NAME - print its value, which may be quoted in the file
setting() { sed -n "s/^$1 \"\{0,1\}\([^\"]*\)\"\{0,1\}\$/\1/p" "$CONFIG" | tail -n 1; }

# open - connect to the Sentinel with the descriptors 3 for replies and 4 for commands
open() {
	local port
	port=$(setting port)
	if [ "$port" != 0 ]; then
		exec 3<>"/dev/tcp/127.0.0.1/$port" 4>&3
		return
	fi
	coproc TLS {
		exec openssl s_client -quiet -verify_return_error -CAfile "$(setting tls-ca-cert-file)" \
			-connect "127.0.0.1:$(setting tls-port)" 2>/dev/null
	}
	exec 3<&"${TLS[0]}" 4>&"${TLS[1]}"
	# shellcheck disable=SC2064  # the process as it is now
	trap "kill $TLS_PID 2>/dev/null || true" EXIT
}

main() {
	CONFIG=${1:?usage: info-period.sh FOLDER [PORT]}/sentinel${2:+-$2}.conf
	# The drop-in of the template also applies to other Sentinels of the machine, such as redis-sentinel@shop
	[[ ${2-} != *[!0-9]* ]] || return 0
	# The periods hold for all masters of a Sentinel
	[ "$(grep -c '^sentinel monitor ' "$CONFIG")" -le 1 ] || return 0
	local user login reply
	login=$(setting requirepass)
	# With ACL users, this Sentinel logs in like the others
	user=$(setting "sentinel sentinel-user")
	[ -z "$user" ] || login="$user $(setting "sentinel sentinel-pass")"
	open
	printf 'AUTH %s\r\nSENTINEL DEBUG INFO-PERIOD %s PING-PERIOD %s\r\n' "$login" "$INFO_MS" "$PING_MS" >&4
	for _ in AUTH SENTINEL; do
		read -r -t "$TIMEOUT_S" reply <&3 || reply="no reply within $TIMEOUT_S s"
		[ "${reply%$'\r'}" = +OK ] || {
			echo "Sentinel refuses its periods: ${reply%$'\r'}" >&2
			exit 1
		}
	done
}

main "$@"

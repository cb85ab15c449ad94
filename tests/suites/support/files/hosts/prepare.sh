#!/usr/bin/env bash
# Prepare a container as an existing server: its user logs in with a key, and sudo asks for a password.
# usage: prepare.sh --user NAME --password FILE --key FILE [--only-from ADDRESS]
#   --only-from ADDRESS  the user can log in from this address only
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../../../../../provision/common/lib.sh"

NAME=
PASSWORD=
KEY=
FROM=

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--user) NAME=${2:?} ;;
		--password) PASSWORD=${2:?} ;;
		--key) KEY=${2:?} ;;
		--only-from) FROM=${2:?} ;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
	[ -n "$NAME" ] && [ -r "$PASSWORD" ] && [ -r "$KEY" ] || die "--user, --password and --key are needed"
}

main() {
	parse "$@"
	id -u "$NAME" >/dev/null 2>&1 || quietly useradd --create-home --shell /bin/bash "$NAME"
	# A cheap hash: sudo checks the password for each command
	printf '%s:%s\n' "$NAME" "$(cat "$PASSWORD")" | chpasswd --crypt-method SHA512
	printf '%s ALL=(ALL:ALL) ALL\n' "$NAME" >"/etc/sudoers.d/$NAME"
	install -d -m 700 -o "$NAME" -g "$NAME" "/home/$NAME/.ssh"
	install -m 600 -o "$NAME" -g "$NAME" "$KEY" "/home/$NAME/.ssh/authorized_keys"
	if [ -n "$FROM" ]; then
		printf 'AllowUsers ops %s@%s\n' "$NAME" "$FROM" >/etc/ssh/sshd_config.d/20-from.conf
		quietly systemctl reload sshd
	fi
}

main "$@"

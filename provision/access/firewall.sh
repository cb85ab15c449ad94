#!/usr/bin/env bash
# Change the firewall of this node. New rules are on trial until a new SSH connection confirms them.
# usage: firewall.sh check|keep|revert|remove [--files FOLDER] [--connection TEXT]
#        firewall.sh try --files FOLDER --connection TEXT [--seconds N]
#   check   report whether the node has these files and rules
#   try     load the rules; after N seconds (20) the node restores the previous ones
#   keep    install the files, and end the trial
#   revert  restore the previous rules now
#   remove  remove rules and files
#   --files FOLDER     has firewall.nft, firewall.sh, redis-firewall.service, and firewall.xml for firewalld
#   --connection TEXT  identifies the SSH connection of this command
set -euo pipefail

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/lib.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/layout.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/../common/packages.sh"
# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/firewalld.sh"

TABLE=${SET_FIREWALL}_firewall
SERVICE=$SET_PREFIX-firewall.service
# Each trial gets its own unit names: systemd may still be removing the last trial's units, and
# would remove new ones of the same name too
TIMER=$SET_LABEL-firewall-back
# Records the connection that loaded the rules on trial, and their timer
TRIAL=/run/$SET_LABEL-firewall
RULES=$SET_TOOL_CONFIG/firewall.nft
OPERATORS=$SET_TOOL_CONFIG/firewall-operators
PROGRAM=$SET_SCRIPTS/firewall.sh
UNIT=/etc/systemd/system/$SERVICE
SECONDS_LEFT=20
FILES=
CONNECTION=

parse() {
	while [ $# -gt 0 ]; do
		case $1 in
		--files) FILES=${2:?} ;;
		--connection) CONNECTION=${2:?} ;;
		--seconds) SECONDS_LEFT=${2:?} ;;
		*) die "unknown option: $1" ;;
		esac
		shift 2
	done
}

require() {
	[ -r "$FILES/firewall.nft" ] || die "--files: no firewall.nft in $FILES"
	[ "$1" = check ] || [ -n "$CONNECTION" ] || die "--connection is needed"
}

loaded() { nft list table inet "$TABLE" >/dev/null 2>&1; }

table_installed() {
	cmp -s "$FILES/firewall.nft" "$RULES" && cmp -s "$FILES/firewall.sh" "$PROGRAM" &&
		cmp -s "$FILES/redis-firewall.service" "$UNIT" && loaded &&
		systemctl is-enabled --quiet "$SERVICE" && systemctl is-active --quiet "$SERVICE"
}

# installed - whether the node has these rules, in the form that it needs
installed() {
	if firewalld_runs; then
		policy_installed "$FILES/firewall.xml" && [ ! -e "$RULES" ]
	else
		table_installed && [ ! -e "$POLICY_RULES" ]
	fi
}

check() {
	require check
	if installed; then
		report firewall ok
	else
		report firewall due
	fi
}

# end_trial - stop the timer that loads the previous rules
end_trial() {
	# There may be no timer
	systemctl stop "$TIMER-*.timer" 2>/dev/null || true
	systemctl reset-failed "$TIMER-*.service" 2>/dev/null || true
	rm -f "$TRIAL"
}

no_trial() { [ -z "$(systemctl list-units --no-legend --state=waiting 'redis-*-firewall-back-*.timer')" ]; }

try() {
	require try
	end_trial
	if firewalld_runs; then
		# The reload at the end of a neighbour's trial would also end this one
		within $((2 * SECONDS_LEFT)) no_trial || die "the firewall of another set is on trial: repeat the command later"
		begin_trial "{ cp $POLICY_RULES $POLICY || rm -f $POLICY; }; firewall-cmd --reload"
		try_policy "$FILES/firewall.xml"
		return
	fi
	have nft || install_packages nftables
	nft -c -f "$FILES/firewall.nft" || die "nft rejects the rules"
	# The installed rules are the previous ones; without any, there was no firewall
	begin_trial "nft -f $RULES || nft delete table inet $TABLE"
	quietly nft -f "$FILES/firewall.nft"
}

# begin_trial COMMAND - start the timer that loads the previous rules
begin_trial() {
	local unit
	unit=$TIMER-$(date +%s%N)
	writing "$TRIAL" install -m 600 /dev/null "$TRIAL"
	printf '%s\n' "$CONNECTION" "$unit.timer" >"$TRIAL"
	quietly systemd-run --quiet --unit="$unit" --on-active="$SECONDS_LEFT" \
		--timer-property=AccuracySec=1s --property=Type=oneshot sh -c "$1"
}

keep() {
	require keep
	if [ ! -e "$TRIAL" ] || ! systemctl is-active --quiet "$(sed -n 2p "$TRIAL")"; then
		die "no rules are on trial: the previous ones were restored"
	fi
	[ "$(head -n 1 "$TRIAL")" != "$CONNECTION" ] || die "only a new SSH connection can confirm the rules"
	if firewalld_runs; then
		keep_policy "$FILES/firewall.xml"
		remove_table
	else
		keep_table
		remove_policy
	fi
	end_trial
	report firewall changed
}

# The timer's service restores the previous rules. If the timer is gone, it has done so already.
revert() {
	local timer
	timer=$(sed -n 2p "$TRIAL")
	if systemctl is-active --quiet "$timer"; then quietly systemctl start "${timer%.timer}.service"; fi
	end_trial
}

keep_table() {
	writing "$PROGRAM" install -D -m 755 "$FILES/firewall.sh" "$PROGRAM"
	writing "$UNIT" install -D -m 644 "$FILES/redis-firewall.service" "$UNIT"
	writing "$RULES" install -d -m 755 "${RULES%/*}"
	writing "$RULES" replace_file "$RULES" "$FILES/firewall.nft" -m 644
	quietly systemctl daemon-reload
	quietly systemctl enable "$SERVICE"
	quietly systemctl restart "$SERVICE"
}

remove_table() {
	if [ -e "$UNIT" ]; then quietly systemctl disable --now "$SERVICE"; fi
	! loaded || quietly nft delete table inet "$TABLE"
	# Remove the rules last: their presence shows that there is something to remove
	writing "$UNIT" rm -f "$UNIT" "$PROGRAM" "$RULES"
	quietly systemctl daemon-reload
}

remove() {
	end_trial
	writing "$OPERATORS" rm -f "$OPERATORS"
	remove_policy
	remove_table
	report firewall changed
}

main() {
	local word=${1-}
	[ $# -eq 0 ] || shift
	parse "$@"
	case $word in
	check | try | keep | revert | remove) "$word" ;;
	*) die "the first argument must be check, try, keep, revert or remove" ;;
	esac
}

main "$@"

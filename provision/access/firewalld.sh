#!/usr/bin/env bash
# Functions for nodes with firewalld, where a policy holds the rules instead of an
# nftables table. To be sourced.
# A policy adds rules for some ports in all zones. A zone would also take over the other ports of its networks.

# The installed rules. During a trial, the loaded policy differs from them
POLICY_RULES=$SET_TOOL_CONFIG/firewall.xml
POLICY=/etc/firewalld/policies/$SET_FIREWALL.xml

firewalld_runs() { have firewall-cmd && firewall-cmd --quiet --state 2>/dev/null; }

# policy_installed FILE - whether these rules are active, now and after a restart
policy_installed() {
	cmp -s "$1" "$POLICY_RULES" && cmp -s "$1" "$POLICY" && firewall-cmd --get-active-policies | grep -qx "$SET_FIREWALL"
}

# restore_policy - reset the permanent policy to the installed rules, or delete it if there are none
restore_policy() {
	if [ -e "$POLICY_RULES" ]; then
		writing "$POLICY" replace_file "$POLICY" "$POLICY_RULES" -m 644
	else
		writing "$POLICY" rm -f "$POLICY"
	fi
}

# try_policy FILE - load these rules until the next reload
try_policy() {
	writing "$POLICY" install -D -m 644 "$1" "$POLICY"
	if ! firewall-cmd --quiet --check-config || ! firewall-cmd --quiet --reload; then
		restore_policy
		quietly firewall-cmd --reload
		die "firewalld rejects the rules"
	fi
	restore_policy
}

# keep_policy FILE - install the rules that are loaded
keep_policy() {
	writing "$POLICY_RULES" mkdir -p "${POLICY_RULES%/*}"
	writing "$POLICY_RULES" replace_file "$POLICY_RULES" "$1" -m 644
	restore_policy
}

remove_policy() {
	[ -e "$POLICY_RULES" ] || return 0
	writing "$POLICY" rm -f "$POLICY"
	! firewalld_runs || quietly firewall-cmd --reload
	writing "$POLICY_RULES" rm -f "$POLICY_RULES"
}

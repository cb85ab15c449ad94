#!/usr/bin/env bash
# Functions for all provision scripts: errors, quiet commands and step results. To be sourced.

# If set, change nothing, and report steps that would change something as due
CHECK=

# die MESSAGE... - one line on stderr, exit status 2
die() {
	printf '%s: %s\n' "${0##*/}" "$*" >&2
	exit 2
}

# report STEP changed|ok|due|failed - print a line for the control machine
report() {
	printf ':: %s %s\n' "$1" "$2"
}

# due STEP - succeeds if the step may make its change; with CHECK it reports the step and fails
due() {
	[ -n "$CHECK" ] || return 0
	report "$1" due
	return 1
}

# report_fault_time - print the time of a fault by this node's clock, for the control machine
report_fault_time() {
	# Other locales may have a decimal comma
	local LC_ALL=C
	printf ':: struck %s\n' "${EPOCHREALTIME:-$(date +%s.%N)}" # bash 4 has no EPOCHREALTIME
}

# Errors from an unwritable disk, which are often far above the last line of a program's output
UNWRITABLE=$'[^:\n]*: (No space left on device|Read-only file system|Disk quota exceeded)'

# quietly COMMAND... - run it; print the last lines of its output only if it fails
quietly() {
	local output reason=
	if ! output=$("$@" 2>&1 </dev/null); then
		printf '%s\n' "$output" | tail -n 15 >&2
		if [[ $output =~ $UNWRITABLE ]]; then reason=": ${BASH_REMATCH[0]}"; fi
		die "failed: $*$reason"
	fi
}

# writing PATH COMMAND... - run a command that writes PATH; if it fails, die with PATH and the reason
writing() {
	local output
	output=$("${@:2}" 2>&1 </dev/null) || die "cannot write $1: ${output##*: }"
}

# replace_file FILE NEW OPTION... - atomically replace FILE with a copy of NEW; OPTIONs go to
# install
replace_file() {
	if ! install "${@:3}" "$2" "$1.new" || ! mv -f "$1.new" "$1"; then
		rm -f "$1.new"
		return 1
	fi
}

have() {
	command -v "$1" >/dev/null 2>&1
}

# apt_offers PACKAGE [VERSION] - whether apt can install this version or a newer one. `apt-cache show`
# would also succeed for a package that another one only mentions.
apt_offers() {
	local candidate
	candidate=$(LC_ALL=C apt-cache policy "$1" | awk '$1 == "Candidate:" { print $2 }')
	[[ -n $candidate && $candidate != "(none)" ]] && dpkg --compare-versions "$candidate" ge "${2:-0}"
}

# systemd_runs - whether systemd manages this machine's services
systemd_runs() {
	[ -d /run/systemd/system ]
}

# within SECONDS COMMAND... - repeat a command until it succeeds; fail after SECONDS
within() {
	local deadline=$((SECONDS + $1))
	until "${@:2}"; do
		[ "$SECONDS" -lt "$deadline" ] || return 1
		sleep 0.1
	done
}

# server_program - print the name of the installed server: some Valkey packages have no redis-server
server_program() {
	if have redis-server; then
		echo redis-server
	elif have valkey-server; then
		echo valkey-server
	else
		die "no redis-server on PATH"
	fi
}

# entries_named FOLDER NAME... - print the entries of a folder that match a name or a pattern, and those that symbolic
# links connect with a name
entries_named() {
	local path name
	for path in "$1"/*; do
		for name in "${@:2}"; do
			# shellcheck disable=SC2053  # a pattern
			if [[ (-e $path || -L $path) && (${path##*/} == $name || $(realpath -m "$path") == "$(realpath -m "$1/$name")") ]]; then
				echo "${path##*/}"
				break
			fi
		done
	done
}

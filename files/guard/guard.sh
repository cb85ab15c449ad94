#!/usr/bin/env bash
# Decide whether Sentinel may promote the Redis of this node, and record the state of its data every second.
# usage: guard.sh CONFIG
#   CONFIG  one setting a line: address, port, user (optional), password, ca (only with TLS), priority,
#           restart_grace_s, notes
# Redis starts with `--replica-priority 0`, so Sentinel does not promote it. Without that, Sentinel could promote a
# replica that has not synced since its start, because it reports no time without its master. All other nodes would
# copy its old data. So a replica gets its priority after its first sync, and loses it during a full resync.
# -f: replies of Redis may contain wildcards
set -efuo pipefail
# Lengths in the protocol are in bytes
LC_ALL=C
trap '' PIPE
trap 'exit 0' TERM INT

NEVER=0
# All candidates have the same priority, so Sentinel prefers the one with the newest data
CANDIDATE=100
# Replicas that were in sync before all nodes stopped have a lower rank, by the time of their last sync
LAST_RANK=2147483647
# The recorded values in order
NOTED=(time role synced history offset parent parent_offset keys run by_hand earlier)
# The number of recorded earlier histories
MAX_EARLIER=6

declare -A SETTING=() REDIS=() NOTES=()
# File descriptors of the connection, and the program that encrypts it
INPUT=
OUTPUT=
ENCRYPTING=
REPLY=
# Sections of INFO that are needed only until Redis has loaded its data
CONSTANT=(server persistence)
# Whether Redis has synced since its start, and whether it may become master without a sync
SYNCED=no
RETURNING=no
# The priority that this script has set, and the present one
DECIDED=
PRIORITY=
# The offset of the last notes that were synced to the disk, and the process that syncs them
ON_DISK=
SYNCING=0
ENDING=no

read_settings() {
	local line
	while IFS= read -r line; do SETTING[${line%% *}]=${line#* }; done <"$1"
}

read_notes() {
	local words=() word
	[ ! -r "${SETTING[notes]}" ] || read -ra words <"${SETTING[notes]}" || true # it is empty
	for word in "${words[@]}"; do NOTES[${word%%=*}]=${word#*=}; done
}

# write_notes - overwrite the file with a line of the same length, so that it is always complete
write_notes() {
	local name line=
	for name in "${NOTED[@]}"; do line+="$name=${NOTES[$name]-} "; done
	printf '%-800s\n' "$line" 1<>"${SETTING[notes]}"
	sync_notes
}

# sync_notes - sync the notes if the data have changed; like Redis, they may lose the last second in a power loss
sync_notes() {
	if [ "$ON_DISK" = "${NOTES[offset]-}" ] || kill -0 "$SYNCING" 2>/dev/null; then return; fi
	ON_DISK=${NOTES[offset]}
	sync --data "${SETTING[notes]}" &
	SYNCING=$!
}

# ask WORD... - send a command, and save the answer in REPLY. Fails on an error or after 1 s.
ask() {
	local word command
	printf -v command '*%d\r\n' $#
	for word; do command+="\$${#word}"$'\r\n'"$word"$'\r\n'; done
	{ printf '%s' "$command" >&"$OUTPUT"; } 2>/dev/null || return
	IFS= read -r -t 1 REPLY <&"$INPUT" || return
	REPLY=${REPLY%$'\r'}
	case $REPLY in
	'$'*) IFS= read -r -t 1 -N $((${REPLY#?} + 2)) REPLY <&"$INPUT" ;;
	-*) return 1 ;;
	esac
}

# connect - during a change to TLS or back, Redis may not use it
connect() { { open_tls && log_in; } || { open_plain && log_in; }; }

open_plain() {
	{ exec {INPUT}<>"/dev/tcp/${SETTING[address]}/${SETTING[port]}"; } 2>/dev/null || return
	exec {OUTPUT}>&"$INPUT"
}

open_tls() {
	[ -n "${SETTING[ca]-}" ] || return
	# IPv6 needs the brackets, and IPv4 may have them
	coproc TLS {
		exec openssl s_client -quiet -verify_return_error -CAfile "${SETTING[ca]}" \
			-connect "[${SETTING[address]}]:${SETTING[port]}" 2>/dev/null
	}
	# bash closes its own descriptors when the program ends
	{ exec {INPUT}<&"${TLS[0]}" {OUTPUT}>&"${TLS[1]}"; } 2>/dev/null || return
	ENCRYPTING=$TLS_PID
}

log_in() {
	REPLY=
	if ask AUTH ${SETTING[user]:+"${SETTING[user]}"} "${SETTING[password]}" && ask CLIENT SETNAME redis-ha-guard; then
		REDIS=([loading]=1)
		return
	fi
	[ -z "$REPLY" ] || echo "Redis refuses the login: ${REPLY#-}"
	disconnect
	return 1
}

disconnect() {
	[ -z "$INPUT" ] || exec {INPUT}<&- {OUTPUT}>&-
	[ -z "$ENCRYPTING" ] || { kill "$ENCRYPTING" && wait "$ENCRYPTING"; } 2>/dev/null || true
	INPUT='' OUTPUT='' ENCRYPTING=''
}

# read_info - save the reply to INFO in REDIS
read_info() {
	local line parts=(replication keyspace)
	[ -n "$INPUT" ] || connect || return
	[ "${REDIS[loading]}" = 0 ] || parts+=("${CONSTANT[@]}")
	ask INFO "${parts[@]}" || {
		disconnect
		return 1
	}
	REDIS=([keys]=0 [run_id]=${REDIS[run_id]-} [loading]=${REDIS[loading]})
	# `read` would need a system call for each byte.
	local IFS=$'\r\n'
	for line in $REPLY; do
		if [[ $line =~ ^db[0-9]+:keys=([0-9]+) ]]; then
			REDIS[keys]=$((REDIS[keys] + BASH_REMATCH[1]))
		elif [[ $line == *:* ]]; then
			REDIS[${line%%:*}]=${line#*:}
		fi
	done
}

# begin_run - for a new Redis process. The clock may be wrong after a boot, so the time may also be negative.
begin_run() {
	local now
	printf -v now '%(%s)T'
	local away=$((now - ${NOTES[time]:-0}))
	SYNCED=no RETURNING=no DECIDED=$NEVER PRIORITY=$NEVER
	if [ "${NOTES[synced]-}" = yes ] && [ "${away#-}" -le "${SETTING[restart_grace_s]}" ]; then RETURNING=yes; fi
	NOTES[run]=${REDIS[run_id]}
}

# continue_run - for a restart of this script while Redis keeps running
continue_run() {
	SYNCED=${NOTES[synced]}
	PRIORITY=${REDIS[slave_priority]-}
}

# check_sync - determine whether Redis has all data
check_sync() {
	if [ "${REDIS[role]}" = master ] || is_in_sync; then
		SYNCED=yes RETURNING=no
		note_data
	elif [ "${REDIS[master_sync_in_progress]}" = 1 ] || [ "${NOTES[role]-}" = master ]; then
		# Its data are being replaced, or it was master before and another master has newer data
		SYNCED=no RETURNING=no
		NOTES[synced]=no
	fi
}

is_in_sync() { [ "${REDIS[master_link_status]}" = up ] && [ "${REDIS[master_sync_in_progress]}" = 0 ]; }

note_data() {
	[ "${REDIS[master_replid]}" = "${NOTES[history]-}" ] || note_earlier
	printf -v 'NOTES[time]' '%(%s)T'
	NOTES[synced]=yes NOTES[role]=${REDIS[role]/slave/replica} NOTES[keys]=${REDIS[keys]}
	NOTES[history]=${REDIS[master_replid]} NOTES[offset]=${REDIS[master_repl_offset]}
	NOTES[parent]=${REDIS[master_replid2]} NOTES[parent_offset]=${REDIS[second_repl_offset]}
}

# note_earlier - for a new replication ID. A master continues with its own data, also after a restart. A replica does
# so if its new master was promoted from the same history; otherwise it has copied all data.
note_earlier() {
	local points
	if [ -z "${NOTES[history]-}" ]; then return; fi
	if [ "${REDIS[role]}" = master ] || [ "${REDIS[master_replid2]}" = "${NOTES[history]}" ]; then
		IFS=, read -ra points <<<"${NOTES[history]}:${NOTES[offset]},${NOTES[earlier]-}"
		points=("${points[@]:0:MAX_EARLIER}")
		NOTES[earlier]=$(IFS=, && echo "${points[*]}")
	else
		NOTES[earlier]=
	fi
}

# respect_operator - keep a priority of 0 that an operator has set while Redis runs
respect_operator() {
	local now=${REDIS[slave_priority]-$PRIORITY}
	[ "$now" = "$PRIORITY" ] || NOTES[by_hand]=$([ "$now" != "$NEVER" ] || echo yes)
	PRIORITY=$now
}

# decide - set the priority if this script's decision has changed; others may set it in between
decide() {
	local priority=$NEVER
	if [ "${SETTING[priority]}" = "$NEVER" ] || [ "${NOTES[by_hand]-}" = yes ]; then
		:
	elif [ "$SYNCED" = yes ]; then
		priority=$CANDIDATE
	elif [ "$RETURNING" = yes ] && ! master_answers; then
		priority=$((LAST_RANK - NOTES[time] % (LAST_RANK / 2)))
	fi
	[ "$priority" != "$DECIDED" ] || return 0
	ask CONFIG SET replica-priority "$priority" || return 0 # retried after a second
	echo "replica-priority $priority"
	DECIDED=$priority PRIORITY=$priority
}

# master_answers - if so, this Redis has to sync first, because the master may have accepted writes
master_answers() {
	# shellcheck disable=SC2016  # a script with arguments
	timeout 1 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "${REDIS[master_host]}" "${REDIS[master_port]}" 2>/dev/null || return
	RETURNING=no
}

work() {
	read_info || return 0
	if [ "${NOTES[run]-}" != "${REDIS[run_id]}" ]; then
		begin_run
	elif [ -z "$PRIORITY" ]; then
		continue_run
	fi
	[ "${REDIS[loading]}" = 0 ] || return 0
	respect_operator
	check_sync
	decide
	write_notes
}

main() {
	local pause
	read_settings "$1"
	read_notes
	exec {pause}<> <(:) # reading from it waits without a new process
	# Redis stops after this script: record its last state
	trap 'ENDING=yes && echo >&"$pause"' TERM INT
	work
	# End if the parent process, a supervisor, was killed
	while [ "$ENDING" = no ] && { kill -0 "$PPID" 2>/dev/null || [ "$PPID" = 1 ]; }; do
		read -r -t 1 -u "$pause" || true
		work
	done
}

main "$@"

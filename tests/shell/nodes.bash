# shellcheck shell=bash disable=SC1091,SC2016,SC2034,SC2154  # stubs; variables of the other helpers and of bats
# Test nodes for provision scripts, with stubs of services and packages: a local node, and a machine whose
# root is a test folder. To be loaded after stubs.

# create_node - create the folders. By default, commands that would change this machine fail.
create_node() {
	provision=$BATS_TEST_DIRNAME/../../provision
	# The paths have spaces on purpose
	root="$BATS_TEST_TMPDIR/a node/redis1"
	files="$BATS_TEST_TMPDIR/a role"
	payload="$BATS_TEST_TMPDIR/a payload"
	machine=$BATS_TEST_TMPDIR/machine
	policy=$machine/usr/sbin/policy-rc.d
	running=$BATS_TEST_TMPDIR/running
	enabled=$BATS_TEST_TMPDIR/enabled
	installed=$BATS_TEST_TMPDIR/installed
	limited=$BATS_TEST_TMPDIR/limited
	supervisor="$BATS_TEST_TMPDIR/a node/supervisord.conf"
	mkdir -p "$limited" "$root/etc/redis" "$files" "$payload" "${policy%/*}" "$running" "$enabled" "$installed"
	use_stubs
	for name in apt-get dnf rpm dpkg-query systemctl journalctl useradd chown redis-server; do
		stub "$name" 'exit 1'
	done
	supervisord
}

# limit_path NAME... - let $limited be a PATH with only these stubs and basic tools
limit_path() {
	local tool
	for tool in bash cat chmod dirname id mkdir rm stat tail touch; do
		ln -sf "$(command -v "$tool")" "$limited"
	done
	for tool in "$@"; do ln -sf "$stubs/$tool" "$limited"; done
}

# Larger than any process ID of the kernel
UNUSED_PID=4194305

# supervisord - replace supervisorctl by a stub; the running processes are files in $running
supervisord() {
	stub supervisorctl '
		verb=$3 process=${*: -1}
		case "$verb $4" in
		"status "*:\*) for each in "'"$running"'"/*; do echo "${each##*/} RUNNING pid '$UNUSED_PID'"; done ;;
		status*) [[ -e '"$running"'/$process ]] && echo "$process RUNNING pid '$UNUSED_PID'" || { echo "$process STOPPED"; exit 3; } ;;
		start*) touch "'"$running"'/$process" ;;
		stop*) rm "'"$running"'/$process" ;;
		"signal TERM") rm "'"$running"'/$process" ;;
		"signal HUP") [[ -e '"$running"'/$process ]] ;;
		*) exit 1 ;;
		esac'
}

# systemd - replace systemctl by a stub; the units are files in $enabled and $running
systemd() {
	stub systemctl '
		unit=${*: -1}
		case $1 in
		is-enabled) [[ -e '"$enabled"'/$unit ]] ;;
		enable) touch "'"$enabled"'/$unit" ;;
		disable) rm -f "'"$enabled"'/$unit" ;;
		is-active) [[ -e '"$running"'/$unit ]] ;;
		start | restart) touch "'"$running"'/$unit" ;;
		reload) [[ -e '"$running"'/$unit ]] ;;
		daemon-reload | reset-failed) ;;
		*) exit 1 ;;
		esac'
}

# project - copy the scripts to $project, with all system paths below $machine
project() {
	project=$BATS_TEST_TMPDIR/project
	mkdir -p "$project"
	cp -R "$provision"/{commander,common,redis,proxy,web} "$project"
	sed -E -i 's#(^|[ "=(>]|\$ROOT)/(etc|opt|var|lib/systemd|usr/lib/systemd|usr/sbin/policy)#\1'"$machine"'/\2#g' \
		"$project"/*/*.sh
}

# process_actions - print the commands to supervisord, sorted by process
process_actions() {
	sed -n 's/^supervisorctl -c .*supervisord.conf //p' "$calls" |
		awk '$1 != "status" { print $NF "\t" $0 }' | sort -s -k 1,1 | cut -f 2
}

# unit_actions - print the commands to systemd in their order
unit_actions() {
	sed -n 's/^systemctl //p' "$calls" | grep -Ev '^(is-|show|reset-failed)'
}

# add_file PATH TEXT THEN PROCESSES - add a file to the role
add_file() {
	mkdir -p "$files/files${1%/*}"
	printf '%s\n' "$2" >"$files/files$1"
	printf '%s 640 %s %s %s %s\n' "$1" "$(id -un)" "$(id -gn)" "$3" "$4" >>"$files/files.list"
}

# change_file PATH TEXT - change the text of a file of the role
change_file() {
	printf '%s\n' "$2" >"$files/files$1"
}

# run_on_local_node SCRIPT OPTION... - run a provision script for the local node
run_on_local_node() {
	: >"$calls"
	run setsid --wait bash "$provision/$1" --files "$files" "${@:2}" \
		--root "$root" --supervisor "$supervisor" --node redis1
}

# run_on_machine SCRIPT OPTION... - run a provision script for the machine
run_on_machine() {
	: >"$calls"
	run setsid --wait bash "$project/$1" "${@:2}"
}

# steps - print the reported steps of the last run, sorted
steps() {
	grep '^:: ' <<<"$output" | sort
}

# file_states FOLDER... - print every path with its mode, size and time of the last change
file_states() {
	find "$@" -printf '%p %m %s %C@\n' | sort
}

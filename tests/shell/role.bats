#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2016,SC2154,SC2329  # stubs
# provision/common/role.sh on a local node, with common/2-configure.sh.
# bats file_tags=slow

load stubs
load nodes

setup() {
	create_node
	add_file /etc/web/site.conf 'port 1' restart web
	add_file /etc/web/words.txt 'first' reload web,worker
	add_file /etc/web/plain.txt 'first' nothing web,worker
}

configure() {
	run_on_local_node common/2-configure.sh --process web=web.service --process worker=worker.service "$@"
}

# configure_first - a first run, after which nothing is due
configure_first() {
	configure
	[ "$status" -eq 0 ]
}

# kill_run_at COMMAND - kill the next run when it sends this command to supervisord
kill_run_at() {
	stub supervisorctl '[[ $3 != '"$1"' ]] || kill -9 0'
}

@test "the first run installs the files and starts the processes, the second changes nothing" {
	configure
	[ "$status" -eq 0 ]
	[ "$(steps)" = ":: plain.txt changed
:: site.conf changed
:: web changed
:: words.txt changed
:: worker changed" ]
	[ "$(process_actions)" = $'start redis1:web\nstart redis1:worker' ]
	diff -r "$files/files/etc/web" "$root/etc/web"
	[ "$(stat -c %a "$root/etc/web/site.conf")" = 600 ]

	configure
	[ "$status" -eq 0 ]
	[ "$(steps | grep -c ' ok$')" -eq 5 ]
	[ -z "$(process_actions)" ]
}

@test "a changed file restarts only its own process" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	configure
	[ "$(steps | grep changed)" = $':: site.conf changed\n:: web changed' ]
	[ "$(process_actions)" = $'signal TERM redis1:web\nstart redis1:web' ]
}

@test "a file counts as changed if any byte differs" {
	local text ending plain=/etc/web/plain.txt
	configure_first
	for text in '' 'a\303' 'a\0b' "$(printf '%40000s' a)"; do
		printf '%b' "$text" | tee "$files/files$plain" >"$root$plain"
		configure --check
		[[ $output == *":: plain.txt ok"* ]]
		for ending in '\n' '\0' '\001'; do
			printf '%b' "$text" "$ending" >"$root$plain"
			configure --check
			[[ $output == *":: plain.txt due"* ]]
		done
	done
}

@test "a file that no process reads is installed without a restart" {
	configure_first
	change_file /etc/web/plain.txt second
	configure
	[ "$(steps | grep changed)" = ':: plain.txt changed' ]
	[ -z "$(process_actions)" ]
	[ "$(cat "$root/etc/web/plain.txt")" = second ]
}

@test "a file with the action \`reload\` reloads its processes" {
	configure_first
	change_file /etc/web/words.txt second
	configure
	[ "$status" -eq 0 ]
	[ "$(steps | grep changed)" = $':: web changed\n:: words.txt changed\n:: worker changed' ]
	[ "$(process_actions)" = $'signal HUP redis1:web\nsignal HUP redis1:worker' ]
	configure
	[ -z "$(process_actions)" ]
}

@test "a failed reload is an error, and the next run repeats it" {
	configure_first
	change_file /etc/web/words.txt second
	sed -i 's/"signal HUP").*/"signal HUP") echo "no such process"; exit 1 ;;/' "$stubs/supervisorctl"
	configure
	[ "$status" -eq 2 ]
	grep -q '^no such process$' <<<"$output"
	grep -q '^2-configure.sh: failed: supervisorctl .*signal HUP redis1:web$' <<<"$output"
	supervisord
	configure
	[ "$(process_actions)" = $'signal HUP redis1:web\nsignal HUP redis1:worker' ]
}

@test "if both a restart and a reload are due, the process restarts" {
	for order in --ignore-case --reverse; do
		configure_first
		change_file /etc/web/site.conf "port of $order"
		change_file /etc/web/words.txt "words of $order"
		sort "$order" --output "$files/files.list" "$files/files.list"
		configure
		[ "$status" -eq 0 ]
		[ "$(process_actions)" = $'signal TERM redis1:web\nstart redis1:web\nsignal HUP redis1:worker' ]
	done
}

@test "a stopped process is started, not reloaded" {
	configure_first
	rm "$running/redis1:worker"
	change_file /etc/web/words.txt second
	configure
	[ "$status" -eq 0 ]
	[ "$(process_actions)" = $'signal HUP redis1:web\nstart redis1:worker' ]
	configure
	[ "$(steps | grep -c ' ok$')" -eq 5 ]
}

@test "if a run is killed before the restart, the next run restarts the process" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	kill_run_at status
	configure
	[ "$status" -eq 137 ]
	grep -q 'port 2' "$root/etc/web/site.conf"
	supervisord
	configure
	[ "$(steps | grep changed)" = ':: web changed' ]
	[ "$(process_actions)" = $'signal TERM redis1:web\nstart redis1:web' ]
	configure
	[ "$(steps | grep -c ' ok$')" -eq 5 ]
}

@test "the next run repeats a failed restart" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	sed -i 's/start\*).*/start*) exit 1 ;;/' "$stubs/supervisorctl"
	configure
	[ "$status" -eq 2 ]
	grep -q '^2-configure.sh: redis1:web does not start$' <<<"$output"
	grep -q '^:: worker ok$' <<<"$output"
	# Another program may have started it with the old files
	touch "$running/redis1:web"
	supervisord
	configure
	[ "$status" -eq 0 ]
	[ "$(process_actions)" = $'signal TERM redis1:web\nstart redis1:web' ]
}

@test "a restart that is due from an earlier run is not replaced by a reload" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	kill_run_at status
	configure
	change_file /etc/web/words.txt second
	configure
	supervisord
	configure
	[ "$(process_actions)" = $'signal TERM redis1:web\nstart redis1:web\nsignal HUP redis1:worker' ]
}

@test "a role without processes only installs files" {
	rm "$files/files.list"
	add_file /etc/web/site.conf 'port 2' restart -
	run_on_local_node common/2-configure.sh
	[ "$status" -eq 0 ]
	[ "$output" = ':: site.conf changed' ]
	[ -z "$(find "$root/var" -type f)" ]
}

@test "a process that is just starting with old files is restarted after its start" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	stub supervisorctl '
		cd '"$running"'
		case "$3 ${*: -1}" in
		"status redis1:web") echo >>asked; [[ $(wc -l <asked) -lt 4 ]] && echo redis1:web STARTING || cat state ;;
		"signal redis1:web") [[ $(wc -l <asked) -ge 4 ]] && echo redis1:web STOPPED >state ;;
		"start redis1:web") echo redis1:web RUNNING >state ;;
		*) printf "%s\n" "redis1:web STARTING" "redis1:worker RUNNING" ;;
		esac'
	echo redis1:web RUNNING >"$running/state"
	configure
	[ "$status" -eq 0 ]
	[ "$(process_actions)" = $'signal TERM redis1:web\nstart redis1:web' ]
	[ "$(cat "$running/state")" = "redis1:web RUNNING" ]
}

@test "a process that ends before it gets the signal is started" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	sed -i 's/"signal TERM").*/"signal TERM") rm '"${running//\//\\/}"'\/$process; exit 1 ;;/' "$stubs/supervisorctl"
	configure
	[ "$status" -eq 0 ]
	[ "$(steps | grep changed)" = $':: site.conf changed\n:: web changed' ]
	[ -e "$running/redis1:web" ]
}

@test "--check reports all files and processes as due, and changes nothing" {
	before=$(file_states "$root" "$running")
	configure --check
	[ "$status" -eq 0 ]
	[ "$(steps | grep -c ' due$')" -eq 5 ]
	[ "${#lines[@]}" -eq 5 ]
	[ -z "$(process_actions)" ]
	[ "$(file_states "$root" "$running")" = "$before" ]
}

@test "--check after a run reports no change" {
	configure_first
	before=$(file_states "$root" "$running")
	configure --check
	[ "$(steps | grep -c ' ok$')" -eq 5 ]
	[ "$(file_states "$root" "$running")" = "$before" ]
}

@test "--check reports processes that have to start, restart or reload" {
	configure_first
	change_file /etc/web/words.txt second
	before=$(file_states "$root" "$running")
	configure --check
	[ "$(steps | grep due)" = $':: web due\n:: words.txt due\n:: worker due' ]
	change_file /etc/web/words.txt first
	change_file /etc/web/site.conf 'port 2'
	configure --check
	[ "$(steps | grep due)" = $':: site.conf due\n:: web due' ]
	change_file /etc/web/site.conf 'port 1'
	[ "$(file_states "$root" "$running")" = "$before" ]
	rm "$running/redis1:worker"
	configure --check
	[ "$(steps | grep due)" = ':: worker due' ]
	[ -z "$(process_actions)" ]
}

@test "--check reports a restart that is due from a killed run, and does not do it" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	kill_run_at status
	configure
	supervisord
	before=$(file_states "$root" "$running")
	for _ in 1 2; do
		configure --check
		[ "$(steps | grep due)" = ':: web due' ]
	done
	[ "$(file_states "$root" "$running")" = "$before" ]
}

# block PATH... - replace folders by files, so that not even root can write there
block() {
	for path in "$@"; do
		rm -rf "$root$path"
		mkdir -p "$root${path%/*}"
		touch "$root$path"
	done
}

@test "a path that cannot be written is an error with its reason" {
	for path in /etc/web /var/lib/redis-ha; do
		block "$path"
		configure
		[ "$status" -eq 2 ]
		[[ ${lines[-1]} == "2-configure.sh: cannot write $root$path"*": "* ]]
		[[ ${lines[-1]} == *": Not a directory" || ${lines[-1]} == *": File exists" ]]
		rm "$root$path"
	done
	configure
	[ "$status" -eq 0 ]
}

@test "on a full disk, the old file stays, and the next run completes the change" {
	configure_first
	change_file /etc/web/site.conf 'port 2'
	stub install 'echo half >"${*: -1}"; echo "install: error writing '"'x'"': No space left on device" >&2; exit 1'
	configure
	[ "$status" -eq 2 ]
	[ "${lines[-1]}" = "2-configure.sh: cannot write $root/etc/web/site.conf: No space left on device" ]
	[ "$(cat "$root/etc/web/site.conf")" = 'port 1' ]
	[ "$(ls "$root/etc/web")" = $'plain.txt\nsite.conf\nwords.txt' ]
	rm "$stubs/install"
	configure
	[ "$(steps | grep changed)" = $':: site.conf changed\n:: web changed' ]
}

@test "the error of a failed command has \`No space left on device\`, also if it is not in the last line" {
	. "$provision/common/lib.sh"
	many() {
		echo "dpkg: error processing archive x (--unpack): cannot copy: No space left on device"
		echo "E: Sub-process /usr/bin/dpkg returned an error code (1)"
		return 1
	}
	run quietly many
	[ "$status" -eq 2 ]
	[[ ${lines[-1]} == *': failed: many: '*'cannot copy: No space left on device' ]]
}

@test "role.sh can be sourced from its own directory" {
	cd "$BATS_TEST_DIRNAME/../../provision/common"
	run bash -ec '. role.sh; declare -F report install_packages'
	[ "$status" -eq 0 ]
}

@test "a supervisord that does not answer is an error, and no process counts as stopped" {
	stub supervisorctl 'echo "unix:///supervisor.sock no such file"; exit 4'
	configure
	[ "$status" -ne 0 ]
	[[ $output$stderr == *"supervisord does not answer"* ]]
	[ -z "$(process_actions)" ]
}

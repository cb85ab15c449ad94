#!/usr/bin/env bats
# shellcheck disable=SC1090,SC1091,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/redis/1-provision.sh and 2-configure.sh, with stubs of all services.
# bats file_tags=slow

load stubs
load nodes
load packages

setup() {
	create_node
	render redis 'port 1'
	render sentinel 'port 2'
}

# render PROCESS TEXT - set the configuration file of a process
render() {
	local file=/etc/redis/$1.conf text=$'# Managed by redis-ha\n'$2
	grep -qs "^$file " "$files/files.list" || add_file "$file" "$text" restart "$1"
	change_file "$file" "$text"
}

configure() {
	run_on_local_node redis/2-configure.sh --process redis=redis.service,redis-server.service \
		--process sentinel=redis-sentinel.service "$@"
}

# --- 1-provision.sh

@test "a local node gets private folders and no packages; a second run changes nothing" {
	rmdir "$root/etc/redis"
	run bash "$provision/redis/1-provision.sh" --root "$root"
	[ "$status" -eq 0 ]
	[ "$output" = $':: packages ok\n:: users ok\n:: folders changed' ]
	for folder in etc/redis var/lib/redis var/log/redis; do
		[ "$(stat -c %a "$root/$folder")" = 700 ]
	done
	run bash "$provision/redis/1-provision.sh" --root "$root"
	[ "$output" = $':: packages ok\n:: users ok\n:: folders ok' ]
	[ ! -s "$calls" ]
}

@test "a folder with a wrong mode is corrected" {
	bash "$provision/redis/1-provision.sh" --root "$root"
	chmod 755 "$root/var/lib/redis"
	run bash "$provision/redis/1-provision.sh" --root "$root"
	[ "${lines[2]}" = ':: folders changed' ]
	[ "$(stat -c %a "$root/var/lib/redis")" = 700 ]
}

@test "a local node can use valkey-server" {
	limit_path valkey-server
	stub valkey-server 'exit 1'
	PATH=$limited run bash "$provision/redis/1-provision.sh" --root "$root"
	[ "$status" -eq 0 ]
	[ "${lines[0]}" = ':: packages ok' ]
}

@test "a local node without a Redis server is an error" {
	limit_path
	PATH=$limited run bash "$provision/redis/1-provision.sh" --root "$root"
	[ "$status" -eq 2 ]
	[ "$output" = '1-provision.sh: no redis-server on PATH' ]
}

@test "an unsupported distribution is an error before any change" {
	for name in id mkdir chmod; do stub "$name" 'exit 0'; done
	limit_path id mkdir chmod chown useradd
	PATH=$limited run bash "$provision/redis/1-provision.sh"
	[ "$status" -eq 2 ]
	[ "$output" = '1-provision.sh: this distribution is not supported: it has neither apt-get nor dnf' ]
	[ ! -s "$calls" ]
}

# prepare OPTION... - run 1-provision.sh for a machine without the user redis
prepare() {
	debian
	project
	stub id 'exit 1'
	stub useradd 'exit 0'
	stub chown 'exit 0'
	run_on_machine redis/1-provision.sh "$@"
}

@test "a machine gets packages, the missing user, and folders that belong to it" {
	prepare
	[ "$status" -eq 0 ]
	[ "$output" = $':: packages changed\n:: users changed\n:: folders changed' ]
	grep -q '^useradd --system .* redis$' "$calls"
	for folder in '2770 etc/redis' '750 var/lib/redis' '2750 var/log/redis'; do
		[ "$(stat -c %a "$machine/${folder#* }")" = "${folder% *}" ]
		grep -q "^chown redis:redis $machine/${folder#* }\$" "$calls"
	done
}

@test "--check reports packages, user and folders as due, and changes nothing" {
	before=$(file_states "$machine")
	prepare --check
	[ "$status" -eq 0 ]
	[ "$output" = $':: packages due\n:: users due\n:: folders due' ]
	refute grep -Eq '^(apt-get|useradd|chown)' "$calls"
	[ "$(file_states "$machine")" = "$before" ]
}

@test "--check reports a folder with a wrong mode as due, and does not change it" {
	bash "$provision/redis/1-provision.sh" --root "$root"
	run bash "$provision/redis/1-provision.sh" --root "$root" --check
	[ "$output" = $':: packages ok\n:: users ok\n:: folders ok' ]
	chmod 755 "$root/var/lib/redis"
	run bash "$provision/redis/1-provision.sh" --root "$root" --check
	[ "${lines[2]}" = ':: folders due' ]
	[ "$(stat -c %a "$root/var/lib/redis")" = 755 ]
}

# --- 2-configure.sh

@test "the first run installs the files and starts the processes, the second changes nothing" {
	configure
	[ "$status" -eq 0 ]
	[ "$(steps)" = ":: redis changed
:: redis.conf changed
:: sentinel changed
:: sentinel.conf changed
:: vendor ok" ]
	[ "$(process_actions)" = $'start redis1:redis\nstart redis1:sentinel' ]
	cmp "$files/files/etc/redis/redis.conf" "$root/etc/redis/redis.conf"
	[ "$(stat -c %a "$root/etc/redis/redis.conf")" = 600 ]

	configure
	[ "$status" -eq 0 ]
	[ "$(steps | grep -c ' ok$')" -eq 5 ]
	[ -z "$(process_actions)" ]
}

@test "only a guard that would release its server is killed before its restart" {
	local scripts=/usr/local/lib/redis-ha release
	add_file "$scripts/redis-guard" program restart guard
	add_file "$scripts/release" 0.10.0 nothing -
	configure --process guard=redis-guard.service
	refute grep -q 'stop redis1:guard' "$calls"
	for release in 0.12.0 0.12.1 1.0.0; do
		change_file "$scripts/release" "$release"
		change_file "$scripts/redis-guard" "$release"
		configure --process guard=redis-guard.service
		[ "$status" -eq 0 ]
		[ "$(grep -c 'stop redis1:guard' "$calls")" -eq "$([ "$release" = 0.12.0 ] && echo 1 || echo 0)" ]
		[ ! -e "$root/var/lib/redis-ha/due/old-guard" ]
	done
}

@test "a changed file restarts only its own process" {
	configure
	render sentinel 'port 3'
	configure
	[ "$status" -eq 0 ]
	[ "$(steps | grep changed)" = $':: sentinel changed\n:: sentinel.conf changed' ]
	[ "$(process_actions)" = $'signal TERM redis1:sentinel\nstart redis1:sentinel' ]
	grep -q 'port 3' "$root/etc/redis/sentinel.conf"
}

@test "a stopped process is started" {
	configure
	rm "$running/redis1:redis"
	configure
	[ "$(steps | grep changed)" = ':: redis changed' ]
	[ "$(process_actions)" = 'start redis1:redis' ]
}

@test "the distribution's configuration file is saved once" {
	echo '# of the vendor' >"$root/etc/redis/redis.conf"
	configure
	[ "$(steps | grep vendor)" = ':: vendor changed' ]
	[ "$(cat "$root/etc/redis/redis.conf.vendor")" = '# of the vendor' ]
	echo '# of a newer vendor' >"$root/etc/redis/redis.conf"
	configure
	[ "$(steps | grep vendor)" = ':: vendor ok' ]
	[ "$(cat "$root/etc/redis/redis.conf.vendor")" = '# of the vendor' ]
	[ ! -e "$root/etc/redis/sentinel.conf.vendor" ]
}

@test "a file that a server has rewritten is not saved as the distribution's" {
	printf '%s\n' '# Generated by CONFIG REWRITE' 'requirepass secret' >"$root/etc/redis/redis.conf"
	configure
	[ "$(steps | grep vendor)" = ':: vendor ok' ]
	[ ! -e "$root/etc/redis/redis.conf.vendor" ]
}

@test "--check reports the distribution's file as due, and does not save it" {
	echo '# of the vendor' >"$root/etc/redis/redis.conf"
	before=$(file_states "$root" "$running")
	configure --check
	[ "$status" -eq 0 ]
	[ "$(steps)" = ":: redis due
:: redis.conf due
:: sentinel due
:: sentinel.conf due
:: vendor due" ]
	[ -z "$(process_actions)" ]
	[ "$(file_states "$root" "$running")" = "$before" ]
}

@test "if a run is killed while it saves the distribution's file, the next run saves it completely" {
	echo '# of the vendor' >"$root/etc/redis/redis.conf"
	stub cp 'echo "# of" >"${*: -1}"; kill -9 0'
	configure
	[ "$status" -eq 137 ]
	rm "$stubs/cp"
	configure
	[ "$(steps | grep vendor)" = ':: vendor changed' ]
	[ "$(cat "$root/etc/redis/redis.conf.vendor")" = '# of the vendor' ]
	[ ! -e "$root/etc/redis/redis.conf.vendor.new" ]
}

@test "a process that does not start is an error with its log; the other processes start" {
	stub supervisorctl '
		case "$*" in
		*"start redis1:redis") echo "redis1:redis: ERROR (spawn error)"; exit 7 ;;
		*"status redis1:sentinel") [[ ! -e "'"$running"'"/redis1:sentinel ]] || echo "redis1:sentinel STARTING" ;;
		*"tail redis1:redis") echo "bind: Address already in use" ;;
		*status*) exit 3 ;;
		*start*) touch "'"$running"'/${*: -1}" ;;
		esac'
	configure
	[ "$status" -eq 2 ]
	grep -q '^bind: Address already in use$' <<<"$output"
	grep -q '^2-configure.sh: redis1:redis does not start$' <<<"$output"
	grep -q '^:: sentinel changed$' <<<"$output"
	refute grep -q '^:: redis changed$' <<<"$output"
	[ -e "$running/redis1:sentinel" ]
}

@test "a missing --files, or a folder without a list, is an error" {
	run bash "$provision/redis/2-configure.sh" --files "$root/none" --process redis=redis.service
	[ "$status" -eq 2 ]
	[ "$output" = "2-configure.sh: --files: no list of files in $root/none" ]
	run bash "$provision/redis/2-configure.sh" --process redis=redis.service
	[ "$status" -eq 2 ]
	[ "$output" = '2-configure.sh: --files is needed' ]
}

@test "a missing --process is an error" {
	run bash "$provision/redis/2-configure.sh" --files "$files" --root "$root"
	[ "$status" -eq 2 ]
	[ "$output" = '2-configure.sh: --process is needed' ]
}

@test "configuration files that a server cannot write get the right mode" {
	bash "$provision/redis/1-provision.sh" --root "$root"
	touch "$root/etc/redis/redis.conf" "$root/etc/redis/sentinel.conf" "$root/etc/redis/other.conf"
	chmod 400 "$root"/etc/redis/*.conf
	run bash "$provision/redis/1-provision.sh" --check --root "$root"
	[ "${lines[2]}" = ':: folders due' ]
	run bash "$provision/redis/1-provision.sh" --root "$root"
	[ "${lines[2]}" = ':: folders changed' ]
	[ "$(cd "$root/etc/redis" && stat -c '%a %n' -- *.conf)" = $'400 other.conf\n600 redis.conf\n600 sentinel.conf' ]
	run bash "$provision/redis/1-provision.sh" --root "$root"
	[ "${lines[2]}" = ':: folders ok' ]
}

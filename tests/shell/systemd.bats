#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2016,SC2030,SC2031,SC2034,SC2154,SC2329  # stubs, sourced code, a subshell for each test
# provision/common/services.sh and role.sh with a stub of systemd.
# bats file_tags=slow

load stubs
load nodes

setup() {
	create_node
	systemd
	project
	units=$machine/etc/systemd/system
}

# services - load the functions for a node with systemd
services() {
	set -euo pipefail
	. "$provision/common/lib.sh"
	. "$provision/common/services.sh"
	UNIT_FOLDERS=("$units" "$machine/usr/lib/systemd/system")
	UNITS[redis]=redis.service,redis-server.service
	UNITS[sentinel]=redis-sentinel.service
	UNITS["sentinel-26380"]=redis-sentinel@26380.service
}

# web - create a role with units, a file that restarts the process and one that reloads it
web() {
	add_file "$units/web.service" '[Service]' restart web
	add_file "$units/web.service.d/10-limits.conf" '[Service]' nothing web
	add_file "$machine/etc/web.conf" 'port 1' restart web
	add_file "$machine/etc/words.txt" first reload web
}

configure() {
	run_on_machine common/2-configure.sh --files "$files" --process web=web.service "$@"
}

# --- services.sh

@test "systemctl gets the unit name of each process" {
	stub systemctl 'exit 0'
	services
	service_enabled sentinel-26380
	service_active sentinel
	service_enable sentinel
	[ "$(cat "$calls")" = "systemctl is-enabled --quiet redis-sentinel@26380.service
systemctl is-active --quiet redis-sentinel.service
systemctl enable redis-sentinel.service" ]
}

@test "a process without a unit is an error, also in a condition" {
	services
	for question in unit_of service_restart service_active; do
		run "$question" web
		[ "$status" -eq 2 ]
		[[ $output == *': --process: no unit of web' ]]
	done
	run eval 'if service_active web; then echo runs; else echo rests; fi'
	[ "$status" -eq 2 ]
	[ "${#lines[@]}" -eq 1 ]
	[ ! -s "$calls" ]
}

@test "of several unit names, the one that is not an alias is used" {
	services
	mkdir -p "$units" "$machine/usr/lib/systemd/system"
	# Without a unit file, the first name is used
	[ "$(unit_of redis)" = redis.service ]
	vendor=$machine/usr/lib/systemd/system/redis-server.service
	touch "$vendor"
	[ "$(unit_of redis)" = redis-server.service ]
	# Debian creates this alias when the unit is enabled
	ln -s "$vendor" "$units/redis.service"
	[ "$(unit_of redis)" = redis-server.service ]
	rm "$vendor" "$units/redis.service"
	# The unit of Enterprise Linux
	touch "$machine/usr/lib/systemd/system/redis.service"
	[ "$(unit_of redis)" = redis.service ]
}

@test "a unit that has reached its start limit is started" {
	stub systemctl 'exit 0'
	services
	service_restart sentinel
	[ "$(cat "$calls")" = "systemctl reset-failed redis-sentinel.service
systemctl restart redis-sentinel.service" ]
}

@test "if a unit does not start, the error has the end of its log" {
	stub systemctl '[[ $1 != start ]]'
	stub journalctl 'echo "Fatal config file error"'
	services
	run service_start sentinel
	[ "$status" -eq 2 ]
	[ "${lines[0]}" = 'Fatal config file error' ]
	[[ ${lines[1]} == *': redis-sentinel.service does not start' ]]
	[ "${#lines[@]}" -eq 2 ]
}

@test "a start that succeeds while the unit keeps failing is an error" {
	stub systemctl '[[ $1 != is-active ]] || echo deactivating'
	services
	run service_start sentinel
	[ "$status" -eq 2 ]
	[ "$(grep -c 'systemctl start' "$calls")" -eq 2 ]
}

@test "if a unit does not start and there is no journal, the error names the unit" {
	stub systemctl '[[ $1 != start ]]'
	services
	run service_start sentinel
	[ "$status" -eq 2 ]
	[[ $output == *': redis-sentinel.service does not start' ]]
}

@test "a restart reports \`killed\` only if systemd had to kill the unit" {
	stub systemctl 'exit 0'
	services
	STOPS_S=0
	stub journalctl 'echo "redis-sentinel.service: State '"'stop-sigterm'"' timed out. Killing."'
	[ "$(service_restart sentinel)" = ':: sentinel killed' ]
	stub journalctl 'echo "Started redis-sentinel.service"'
	[ -z "$(service_restart sentinel)" ]
}

@test "a process of supervisord that does not stop in time is killed, reported and started" {
	supervisord
	sed -i 's/"signal TERM").*/"signal TERM") ;; "stop "*) rm "'"${running//\//\\/}"'\/$process" ;;/; s/pid [0-9]*/pid '$$/ "$stubs/supervisorctl"
	touch "$running/redis1:redis"
	services
	SUPERVISOR=$supervisor NODE=redis1 STOPS_S=0
	[ "$(service_restart redis)" = ':: redis killed' ]
	[ "$(process_actions)" = $'signal TERM redis1:redis\nstop redis1:redis\nstart redis1:redis' ]
}

@test "a failed reload is an error with the message of systemctl" {
	stub systemctl '[[ $1 != reload ]] || { echo "Job type reload is not applicable" >&2; exit 1; }'
	services
	run service_reload sentinel
	[ "$status" -eq 2 ]
	[ "${lines[0]}" = 'Job type reload is not applicable' ]
	[[ ${lines[1]} == *': failed: systemctl reload redis-sentinel.service' ]]
}

# --- role.sh

@test "after new units are installed, systemd reloads once, before they are enabled and started" {
	web
	configure
	[ "$status" -eq 0 ]
	[ "$(unit_actions)" = $'daemon-reload\nenable web.service\nrestart web.service' ]
	[ "$(steps | grep -c changed)" -eq 6 ]
	grep -q '^:: daemon-reload changed$' <<<"$output"
	[ "$(stat -c '%a %U' "$machine/etc/web.conf")" = "640 $(id -un)" ]
	configure
	[ "$status" -eq 0 ]
	[ "$(steps | grep -c ' ok$')" -eq 5 ]
	[ "${#lines[@]}" -eq 5 ]
	[ -z "$(unit_actions)" ]
}

@test "a file that is no unit does not reload systemd" {
	web
	configure
	change_file "$machine/etc/web.conf" 'port 2'
	configure
	[ "$(unit_actions)" = 'restart web.service' ]
	change_file "$machine/etc/words.txt" second
	configure
	[ "$(unit_actions)" = 'reload web.service' ]
}

@test "if both a restart and a reload of a unit are due, it restarts" {
	web
	configure
	change_file "$machine/etc/web.conf" 'port 2'
	change_file "$machine/etc/words.txt" second
	configure
	[ "$(unit_actions)" = 'restart web.service' ]
}

@test "a unit that is not active is restarted if a file has changed, else started" {
	web
	configure
	rm "$running/web.service"
	change_file "$machine/etc/words.txt" second
	configure
	[ "$(unit_actions)" = 'restart web.service' ]
	rm "$running/web.service"
	configure
	[ "$(unit_actions)" = 'start web.service' ]
}

@test "if a run is killed before the reload of systemd, the next run reloads it and restarts the unit" {
	web
	stub systemctl '[[ $1 != daemon-reload ]] || kill -9 0'
	configure
	[ "$status" -eq 137 ]
	systemd
	touch "$enabled/web.service" "$running/web.service"
	configure
	[ "$status" -eq 0 ]
	[ "$(unit_actions)" = $'daemon-reload\nrestart web.service' ]
	[ "$(steps | grep changed)" = $':: daemon-reload changed\n:: web changed' ]
	configure
	[ -z "$(unit_actions)" ]
}

@test "the next run repeats a failed restart" {
	web
	configure
	change_file "$machine/etc/web.conf" 'port 2'
	sed -i 's/start | restart).*/start | restart) exit 1 ;;/' "$stubs/systemctl"
	configure
	[ "$status" -eq 2 ]
	grep -q ': web.service does not start$' <<<"$output"
	systemd
	configure
	[ "$(unit_actions)" = 'restart web.service' ]
	configure
	[ -z "$(unit_actions)" ]
}

@test "--check on a new machine reports all steps as due, and changes nothing" {
	web
	before=$(file_states "$machine")
	configure --check
	[ "$status" -eq 0 ]
	[ "$(steps)" = ":: 10-limits.conf due
:: daemon-reload due
:: web due
:: web.conf due
:: web.service due
:: words.txt due" ]
	[ -z "$(unit_actions)" ]
	[ "$(file_states "$machine")" = "$before" ]
}

@test "--check reports a unit that is disabled or stopped, or has a changed file" {
	web
	configure
	for drift in 'rm enabled/web.service' 'rm running/web.service' 'tee machine/etc/web.conf' 'tee machine/etc/words.txt'; do
		cp -a "$machine" "$running" "$enabled" "$BATS_TEST_TMPDIR/a payload"
		(cd "$BATS_TEST_TMPDIR" && $drift </dev/null)
		before=$(file_states "$machine" "$running" "$enabled")
		configure --check
		[ "$status" -eq 0 ]
		grep -q '^:: web due$' <<<"$output"
		[ -z "$(unit_actions)" ]
		[ "$(file_states "$machine" "$running" "$enabled")" = "$before" ]
		cp -a "$BATS_TEST_TMPDIR/a payload/." "$BATS_TEST_TMPDIR"
	done
	configure --check
	[ "$(steps | grep -c ' ok$')" -eq 5 ]
}

@test "--check reports a reload of systemd that is due from a killed run, and does not do it" {
	web
	stub systemctl '[[ $1 != daemon-reload ]] || kill -9 0'
	configure
	systemd
	before=$(file_states "$machine")
	for _ in 1 2; do
		configure --check
		[ "$(steps | grep due)" = $':: daemon-reload due\n:: web due' ]
		[ -z "$(unit_actions)" ]
	done
	[ "$(file_states "$machine")" = "$before" ]
}

@test "unit files of a local node do not reload systemd" {
	add_file /etc/systemd/system/web.service '[Service]' nothing -
	run_on_local_node common/2-configure.sh
	[ "$status" -eq 0 ]
	[ "$output" = ':: web.service changed' ]
	[ ! -s "$calls" ]
}

@test "drop-ins are installed under the real name of a unit, and move there without a restart" {
	mkdir -p "$units/redis.service.d" "$machine/usr/lib/systemd/system"
	touch "$units"/redis.service.d/{10-redis-ha,20-redis-ha-limits,override}.conf \
		{"$machine/usr/lib/systemd/system","$running","$enabled"}/redis-server.service
	add_file "$units/redis.service.d/10-redis-ha.conf" '[Service]' nothing redis
	install=(run_on_machine common/2-configure.sh --files "$files" --process 'redis=redis.service,redis-server.service')
	"${install[@]}" --check
	[ ! -e "$units/redis-server.service.d" ]
	"${install[@]}"
	[ "$(unit_actions)" = daemon-reload ]
	[ "$(ls "$units/redis.service.d")" = override.conf ]
	[ "$(cat "$units/redis-server.service.d/10-redis-ha.conf")" = '[Service]' ]
	[ -e "$units/redis-server.service.d/20-redis-ha-limits.conf" ]
	"${install[@]}"
	[ "$output" = $':: 10-redis-ha.conf ok\n:: redis ok' ]
}

@test "drop-ins stay with redis.service on Enterprise Linux, and if it is adopted" {
	mkdir -p "$machine/usr/lib/systemd/system"
	add_file "$units/redis.service.d/10-redis-ha.conf" '[Service]' nothing redis
	for names in redis-server=redis.service redis=redis.service,redis-server.service; do
		touch "$machine/usr/lib/systemd/system/${names%=*}.service"
		run_on_machine common/2-configure.sh --files "$files" --process "redis=${names#*=}"
		[ "$(find "$units" -type f)" = "$units/redis.service.d/10-redis-ha.conf" ]
	done
}

@test "the limit of open files is set under the real name of the unit" {
	mkdir -p "$machine/usr/lib/systemd/system"
	touch "$machine/usr/lib/systemd/system/redis-server.service"
	stub systemctl 'echo 1024'
	stub systemd-detect-virt ''
	bash "$provision/common/kernel.sh" --root "$machine"
	grep -q LimitNOFILE "$units/redis-server.service.d/20-redis-ha-limits.conf"
}

@test "the start of a unit is read in UTC, because the names of other zones are ambiguous" {
	touch "$BATS_TEST_TMPDIR/program"
	stub systemctl 'case $* in
		*Timestamp*) /bin/date -d "1 hour ago" "+%a %F %T %Z" ;;
		*) echo "{ path='"$BATS_TEST_TMPDIR"'/program ; }" ;;
		esac'
	stub date 'TZ=UTC /bin/date "$@"' # takes CST for Chicago
	services
	TZ=CST-8 service_outdated sentinel
}

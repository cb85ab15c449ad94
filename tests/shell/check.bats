#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2030,SC2031,SC2154,SC2329  # stubs, a subshell for each test; variables of the helpers
# No script changes anything with --check. The tests find the scripts with that option themselves.
# PATH has only programs that read, and stubs. A call of any other program counts as a change.
# bats file_tags=slow

load stubs
load nodes

READERS=(awk bash cat cmp cut date dirname env grep head ls paste pwd readlink realpath sha256sum sort stat tail tr)
# The calls of stubs that change nothing. The search for newer packages has to fetch their lists.
QUERIES=(
	'systemctl (is-|show )' 'supervisorctl .* status ' 'apt-get (-s |.* update$)' 'dpkg-query '
	'rpm (-q|--quiet -q|--eval) ' 'dnf -q (module list|--refresh check-update) ' 'restorecon -Rinv '
	'mariadb .* --execute (SELECT|SHOW) ' 'node --version' '(runuser .*)?php .*typo3-state.php'
	'python3 -I -c import (ensurepip$|sys; sys.exit)'
	'(find|sed|getent|id|lslocks|matchpathcon|selinuxenabled|systemd-detect-virt) '
)
CHANGING_OPTIONS='^(find|sed) .*-(i|delete|exec) '
PROCESSES=(--process redis=redis.service --process mariadb=mariadb.service --process proxy=redis-proxy.service)

setup() {
	create_node
	project=$BATS_TEST_TMPDIR/project
	cp -R "$provision" "$project"
	sed -E -i 's#(^|[ "=(>:'"'"']|\$ROOT)/(etc|opt|srv|usr|var|lib|proc/sys|sys)\b#\1'"$machine"'/\2#g' "$project"/*/*.sh
	add_file /etc/redis/redis.conf new restart redis
	add_file /etc/systemd/system/redis-guard.service new restart redis
	for name in digest index.html; do echo new >"$payload/$name"; done
	for name in home backups; do echo "$machine/var/lib/$name" >"$payload/$name"; done
	: >"$payload/tools"
	for name in "${READERS[@]}"; do ln -s "$(type -P "$name")" "$limited"; done
	for name in find sed; do stub "$name" "exec $(command -v "$name") \"\$@\""; done
	for name in getent id lslocks mariadb python3 selinuxenabled; do stub "$name" ''; done
	stub matchpathcon 'echo "$2"'
	stub restorecon 'echo "Would relabel"'
	stub systemd-detect-virt 'exit 1'
	stub node 'echo v20.1.0'
	for name in php runuser; do stub "$name" 'echo half'; done
	systemd
	sed -i 's/^\t\tdaemon-reload |/show) ;; &/' "$stubs/systemctl"
}

# outdated_files FOLDER - give a node files with which each script has something to do
outdated_files() {
	local path
	for path in etc/redis/{redis,sentinel,guard}.conf etc/redis/redis.conf.dpkg-dist usr/local/lib/redis-ha/release \
		etc/systemd/system/{redis-guard.service,redis.service.d/10-redis-ha.conf} var/lib/redis/dump.rdb \
		var/lib/redis-ha/due/daemon-reload usr/sbin/php-fpm8.4 proc/sys/vm/overcommit_memory \
		etc/redis-ha/typo3/sentinel-password; do
		install -D -m 400 <(echo 0) "$1/$path"
	done
	echo '# Managed by redis-ha' >>"$1/etc/redis/sentinel.conf"
	touch {"$running","$enabled"}/{redis.service,mariadb.service,redis-site-watch.service} "$running/redis1:redis"
}

# scripts_with_check - print the scripts that parse the option themselves or through role.sh
scripts_with_check() { (cd "$project" && grep -rlE '^\s+(parse_role "|--check\))' . | xargs grep -l 'main "\$@"' | sort); }

# changes SCRIPT OPTION... - run it, and print its changing calls and the files that differ afterwards
changes() {
	local before
	before=$(file_states "$machine" "$root" "$running" "$enabled")
	: >"$calls"
	(
		command_not_found_handle() { echo "$*" >>"$calls"; }
		export -f command_not_found_handle
		calls=$calls PATH=$limited bash "$@" >"$BATS_TEST_TMPDIR/output" 2>&1
	) || tail -n 1 "$BATS_TEST_TMPDIR/output"
	grep -E "$CHANGING_OPTIONS" "$calls" || true
	grep -Ev "$(printf '^%s\n' "${QUERIES[@]}")" "$calls" || true
	diff <(echo "$before") <(file_states "$machine" "$root" "$running" "$enabled") || true
}

# check_all FOLDER OPTION... - run all scripts of this folder, those of roles with these options
check_all() {
	local script options found count=0
	for script in $(scripts_with_check); do
		[[ -z ${EXCEPT-} || ! $script =~ $EXCEPT ]] || continue
		options=(--check)
		[[ $script != */take-down.sh ]] || options=(purge-data --name dump.rdb --check)
		[[ $script != */login.sh ]] || options+=(--root "$root" --folder /etc/redis-ha/typo3 --from "$payload" digest)
		! grep -q parse_role "$1/$script" || options+=(--files "$files" --payload "$payload" "${PROCESSES[@]}" "${@:2}")
		found=$(changes "$1/$script" "${options[@]}")
		[ -z "$found" ] || { echo "$script: $found" && return 1; }
		count=$((count + 1))
	done
	[ "$count" -ge 12 ]
}

# with_stubs_except NAME... - put the other stubs on the PATH of the scripts
with_stubs_except() {
	ln -s "$stubs"/* "$limited"
	rm "${@/#/$limited/}"
}

@test "Debian: a new machine and an outdated one" {
	with_stubs_except dnf rpm selinuxenabled
	stub apt-get ''
	check_all "$project"
	outdated_files "$machine"
	stub dpkg-query 'echo "install installed"'
	check_all "$project"
}

@test "Enterprise Linux: a new machine, an old Redis, and Valkey" {
	EXCEPT=web/1-provision # it needs Debian
	with_stubs_except apt-get dpkg-query
	stub dnf ''
	check_all "$project"
	outdated_files "$machine"
	for package in 'redis 6.2.7-1' 'valkey 8.0.2-1'; do
		stub rpm '[[ $1 == --eval ]] && echo 8 || { [[ $* == *'"${package% *}"'* ]] && { [[ $1 == --quiet ]] || echo "'"$package"'"; }; }'
		check_all "$project"
	done
}

@test "a local node: a new one and an outdated one" {
	EXCEPT='kernel|upgrade' # they are for machines
	with_stubs_except apt-get dnf
	check_all "$provision" --root "$root" --supervisor "$supervisor" --node redis1
	outdated_files "$root"
	check_all "$provision" --root "$root" --supervisor "$supervisor" --node redis1
}

@test "a changing call, an unknown program and a written file are each noticed" {
	with_stubs_except apt-get
	stub dnf ''
	for command in 'dnf -q -y module enable redis:7' "mkdir $machine/new" "find $limited/none -delete -quit || true" \
		"echo >$machine/file" 'echo failed; exit 2'; do
		[ -n "$(changes -c "$command")" ]
	done
	[ -z "$(changes -c 'dnf -q module list redis:7')" ]
}

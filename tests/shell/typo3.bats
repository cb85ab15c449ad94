#!/usr/bin/env bats
# shellcheck disable=SC2154  # variables of the helpers and of bats
# provision/typo3/ on a local node, with stubs of Composer, PHP and TYPO3.
# bats file_tags=slow

load stubs
load nodes

setup() {
	create_node
	command_log=$BATS_TEST_TMPDIR/command_log
	console=$root/usr/local/lib/redis-ha/typo3
	site=$root/srv/site
	data=$root/var/lib/redis-ha/site
	add_file /etc/redis-ha/typo3/redis-password secret nothing -
	echo 0123 >"$payload/digest"
	echo 13.4 >"$payload/version"
	echo '{"name": "redis-ha/site"}' >"$payload/composer.json"
	echo 'rootPageId: 1' >"$payload/config.yaml"
	echo 'an-Admin-passw0rd' >"$payload/password"
	echo '{"admin": "an-Admin-passw0rd"}' >"$payload/accounts.json"
	stub composer 'echo "composer $*" >>"'"$command_log"'"; mkdir -p "'"$site"'/vendor"'
	stub php 'cat "'"$BATS_TEST_TMPDIR"'/state"'
	echo none >"$BATS_TEST_TMPDIR/state"
	mkdir -p "${console%/*}" "$site/vendor"
	cat >"$console" <<-END
		#!/usr/bin/env bash
		echo "typo3 \$*" >>"$command_log"
		case \$1 in
		setup) echo done >"$BATS_TEST_TMPDIR/state" ;;
		site:content) grep -q an-Admin && echo \${MADE:-1} ;;
		esac
		[ "\$1" != "\${FAILS-}" ]
	END
	chmod +x "$console"
	run_on_local_node typo3/1-provision.sh
}

configure() {
	run_on_local_node typo3/2-configure.sh --payload "$payload" --process scheduler=redis-site-scheduler.timer "$@"
}

# result STEP - print the result of a step in the last run
result() { steps | sed -n "s/^:: $1 //p"; }

@test "the first run sets up the site, the second changes nothing" {
	configure
	[ "$status" -eq 0 ]
	for step in packages setup config.yaml schema content scheduler; do [ "$(result "$step")" = changed ]; done
	[ "$(cat "$data/version")" = 13.4 ]
	[ ! -e "$data/closed" ]
	export MADE=0
	configure
	[ "$status" -eq 0 ]
	[ "$(steps | grep -vc ' ok$')" -eq 0 ]
}

@test "the site replaces the first page of the web node" {
	install -D "$BATS_TEST_DIRNAME/../../files/web/index.html" "$site/public/index.html"
	configure
	[ "$status" -eq 0 ]
	[ ! -e "$site/public/index.html" ]
}

@test "an edited first page stays" {
	install -D "$BATS_TEST_DIRNAME/../../files/web/index.html" "$site/public/index.html"
	echo '<p>Our own text</p>' >>"$site/public/index.html"
	configure
	[ "$status" -eq 0 ]
	grep -q 'Our own text' "$site/public/index.html"
}

@test "no command has a password or --force in its arguments" {
	configure
	grep -q 'typo3 setup' "$command_log"
	[ "$(grep -c -e passw0rd -e --force "$command_log")" -eq 0 ]
	[ "$(stat -c %a "$data/accounts")" = 600 ]
}

@test "an interrupted set-up starts again" {
	echo half >"$BATS_TEST_TMPDIR/state"
	mkdir -p "$site/config/system" "$site/var/sqlite"
	touch "$site/config/system/settings.php" "$site/var/sqlite/of-before"
	configure
	[ "$status" -eq 0 ]
	[ "$(result half-set-up)" = changed ]
	[ ! -e "$site/var/sqlite/of-before" ]
	grep -q 'typo3 setup' "$command_log"
}

@test "a site without settings and a project of others are not changed" {
	echo strange >"$BATS_TEST_TMPDIR/state"
	configure
	[ "$status" -eq 2 ]
	[[ $output == *'pages without settings or account'* ]]
	echo '{"name": "their/site"}' >"$site/composer.json"
	configure
	[ "$status" -eq 2 ]
	[[ $output == *'has another site'* ]]
	[ "$(cat "$site/composer.json")" = '{"name": "their/site"}' ]
}

@test "if Composer cannot resolve the packages, the site stays as it is; an upgrade closes it" {
	configure
	echo 4567 >"$payload/digest"
	echo 'new' >"$files/files/etc/redis-ha/typo3/redis-password"
	stub composer 'echo "In Solver line 1:"; echo "  no way"; echo; echo "update [--prefer]"; exit 2'
	configure
	[ "$status" -eq 2 ]
	[[ $output == *'no way'* ]]
	[[ $output != *'--prefer'* ]]
	[ ! -e "$data/closed" ]
	[ "$(cat "$root/etc/redis-ha/typo3/redis-password")" != new ]
	stub composer 'mkdir -p "'"$site"'/vendor"; ls "'"$data"'" >"'"$command_log"'"'
	configure
	[ "$status" -eq 0 ]
	grep -qx closed "$command_log"
	[ ! -e "$data/closed" ]
	[ "$(cat "$data/digest")" = 4567 ]
}

@test "an interrupted upgrade is repeated, and the site stays closed until then" {
	configure
	echo 4567 >"$payload/digest"
	FAILS=upgrade:run configure
	[ "$status" -eq 2 ]
	[ -e "$data/closed" ]
	[ ! -e "$data/digest" ]
	configure
	[ "$status" -eq 0 ]
	[ "$(result schema)" = changed ]
	[ ! -e "$data/closed" ]
}

@test "--check reports due steps, and runs neither Composer nor the set-up" {
	configure --check
	[ "$status" -eq 0 ]
	[ "$(result packages)" = due ]
	[ "$(result setup)" = due ]
	[ ! -e "$command_log" ]
}

@test "incomplete files of a killed Composer are removed" {
	configure
	echo 4567 >"$payload/digest"
	touch "$data/closed"
	mkdir -p "$site/vendor/composer"
	echo '[{' >"$site/vendor/composer/installed.json"
	printf '{\n    "packages": [\n        {}' >"$site/composer.lock"
	stub composer '[ ! -e "'"$site"'/composer.lock" ] && [ ! -e "'"$site"'/vendor/composer" ] && mkdir -p "'"$site"'/vendor"'
	configure
	[ "$status" -eq 0 ]
	[ "$(cat "$data/digest")" = 4567 ]
}

@test "until Composer has resolved new packages, the site keeps the old ones" {
	configure
	echo 4567 >"$payload/digest"
	touch "$site/vendor/of-before"
	printf '{\n    "packages": []\n}\n' >"$site/composer.lock"
	stub composer 'exit 2'
	configure
	[ "$status" -eq 2 ]
	[ -e "$site/vendor/of-before" ]
	[ -e "$site/composer.lock" ]
}

@test "the service that flushes stale pages stops when the site does not need it" {
	configure --process watch=redis-site-watch.service
	[ "$(result watch)" = changed ]
	configure --check
	[ "$(result watch)" = due ]
	[ -e "$running/redis1:watch" ]
	configure
	[ "$(result watch)" = changed ]
	[ ! -e "$running/redis1:watch" ]
	configure
	[ -z "$(result watch)" ]
}

@test "the password of the Sentinels is removed when the site does not ask them" {
	password=$root/etc/redis-ha/typo3/sentinel-password
	echo secret >"$password"
	configure --check
	[ "$(result sentinel-password)" = due ]
	[ -e "$password" ]
	configure
	[ ! -e "$password" ]
	add_file /etc/redis-ha/typo3/sentinel-password secret nothing -
	configure
	[ "$(cat "$password")" = secret ]
}

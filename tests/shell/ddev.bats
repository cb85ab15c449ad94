#!/usr/bin/env bats
# files/typo3/ddev/redis-ha/settings.sh: the DDEV add-on points TYPO3 to Redis.

setup() {
	export DDEV_APPROOT="$BATS_TEST_TMPDIR/our site" DDEV_COMPOSER_ROOT=/var/www/html/app
	file=$DDEV_APPROOT/app/config/system/additional.php
	mkdir -p "${file%/*}"
}

settings() { bash "$BATS_TEST_DIRNAME/../../files/typo3/ddev/redis-ha/settings.sh" "$1"; }

@test "the settings are included once, and DDEV does not replace the file" {
	printf '<?php\n// #ddev-generated\n' >"$file"
	settings add
	settings add
	[ "$(grep -c redis-ha/redis.php "$file")" = 1 ]
	[[ $(<"$file") != *'#ddev-generated'* ]]
}

@test "the removal restores the file" {
	printf '<?php\r\n// #ddev-generated & more\r\n' | tee "$file.before" >"$file"
	settings add
	settings remove
	cmp "$file" "$file.before"
}

@test "DDEV cannot take the settings out of its .gitignore until the removal" {
	local ignored=${file%/*}/.gitignore
	printf '<?php\n// #ddev-generated\n' >"$file"
	printf '#ddev-generated\n/additional.php\n' | tee "$ignored.before" >"$ignored"
	settings add
	[[ $(<"$ignored") == *$'\n/additional.php' && $(<"$ignored") != *'#ddev-generated'* ]]
	settings remove
	cmp "$ignored" "$ignored.before"
}

@test "a closing tag does not turn the line into output" {
	printf '<?php\necho 1;\n?>\n' >"$file"
	settings add
	[[ $(<"$file") == *'echo 1;'*require* && $(<"$file") != *'?>'* ]]
}

@test "a project without settings gets a message and no file" {
	run settings add
	[ "$status" = 1 ]
	[[ $output == *'additional.php is missing: install TYPO3'* ]]
	[ ! -e "$file" ]
}

#!/usr/bin/env bats
# provision/site/login.sh below a test folder.

setup() {
	root=$(realpath "$BATS_TEST_TMPDIR")/root
	new=$BATS_TEST_TMPDIR/new
	folder=$root/srv/site
	mkdir -p "$root/srv" "$root/elsewhere" "$new"
	echo secret >"$new/password"
}

login() {
	run bash "$BATS_TEST_DIRNAME/../../provision/site/login.sh" \
		--root "$root" --set shop --folder /srv/site --group "$(id -g)" "$@" password
}

@test "a file is for its group only, and is written once" {
	login --from "$new"
	[ "$output" = ':: password changed' ]
	[ "$(stat -c '%a %g' "$folder/password")" = "640 $(id -g)" ]
	[ "$(ls -A "$folder")" = password ]
	[ "$(stat -c %a "$root/var/lib/redis-ha/site-logins")" = 600 ]
	login --from "$new"
	[ "$output" = ':: password ok' ]
	chmod 644 "$folder/password"
	login --from "$new"
	[ "$(stat -c %a "$folder/password")" = 640 ]
}

@test "a reader keeps the whole old file" {
	login --from "$new"
	echo next >"$new/password"
	{
		login --from "$new"
		[ "$(cat <&7)" = secret ]
	} 7<"$folder/password"
	[ "$(cat "$folder/password")" = next ]
}

@test "a check creates nothing" {
	login --check --from "$new"
	[ "$output" = ':: password due' ]
	login
	[ "$status" -eq 0 ]
	[ -z "$(find "$root" -mindepth 2)" ]
}

@test "an edited file is foreign, and a private copy stays" {
	login --from "$new"
	login
	[ "$output" = 'file own /srv/site/password' ]
	echo mine >"$folder/password"
	login
	[ "$output" = 'file foreign /srv/site/password' ]
	login --from "$new"
	[ "$(cat "${lines[0]##* }")" = mine ]
	[ "$(stat -c %a "${lines[0]##* }")" = 600 ]
}

@test "the file of another set is foreign, and that of another instance is refused" {
	login --set cache --from "$new"
	login
	[ "$output" = 'file foreign /srv/site/password' ]
	mkdir -p "$root/var/lib/redis-sets/cache"
	mv "$root/var/lib/redis-ha" "$root/var/lib/redis-sets/cache/state"
	login
	[ "$status" -eq 2 ]
	[[ $output == *'belongs to the set cache'* ]]
}

@test "a link in the path is refused" {
	ln -s "$root/elsewhere" "$folder"
	for path in /srv/site /srv/site/below; do
		login --folder "$path" --from "$new"
		[ "$status" -eq 2 ]
		[[ $output == *'/srv/site is a link'* ]]
	done
	[ -z "$(ls -A "$root/elsewhere")" ]
}

@test "a link in place of the file is neither read nor written through" {
	login --from "$new"
	mv "$folder/password" "$root/elsewhere"
	echo next >"$new/password"
	for target in "$root/elsewhere/password" "$root/elsewhere"; do
		ln -sf "$target" "$folder/password"
		login
		[ "$output" = 'file foreign /srv/site/password' ]
		login --from "$new"
		[ "$output" = ':: password changed' ]
		[ "$(cat "$root"/elsewhere/*)" = secret ]
	done
}

@test "a pipe does not block, and a folder is refused" {
	mkdir "$folder"
	mkfifo "$folder/password"
	login
	[ "$output" = 'file foreign /srv/site/password' ]
	rm "$folder/password"
	mkdir "$folder/password"
	login
	[[ $output == *'is a folder'* ]]
}

@test "a missing group changes nothing" {
	login --group no-such-group --from "$new"
	[ "$status" -eq 2 ]
	[[ $output == *'there is no group no-such-group'* ]]
	[ ! -e "$folder" ]
}

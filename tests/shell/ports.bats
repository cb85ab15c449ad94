#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2030,SC2031,SC2154  # stubs, a subshell for each test
# provision/access/ports.sh with connections to loopback, and stubs of systemd.

load stubs

setup() {
	use_stubs
	script=$BATS_TEST_DIRNAME/../../provision/access/ports.sh
	stub systemctl '[ "$1" != cat ] || [ "$2" = redis.service ]'
	stub systemd-run 'exit 0'
}

teardown() {
	[ -z "${server-}" ] || kill "$server" 2>/dev/null || true
}

# serve - listen on a free port of loopback, and save it in $port
serve() {
	python3 -c 'import socket, time
server = socket.create_server(("127.0.0.1", 0))
print(server.getsockname()[1], flush=True)
time.sleep(60)' >"$BATS_TEST_TMPDIR/port" 3>&- &
	server=$!
	wait_until test -s "$BATS_TEST_TMPDIR/port"
	port=$(cat "$BATS_TEST_TMPDIR/port")
}

@test "a connection is open, refused or filtered" {
	serve
	# No server listens on port 1, and a connection without an answer is one that `timeout` ends
	stub timeout 'exec "${@:2}"'
	run bash "$script" try "127.0.0.1:$port" 127.0.0.1:1
	[ "$status" -eq 0 ]
	[ "$(sort <<<"$output")" = "$(printf ':: %s\n' "127.0.0.1:$port open" '127.0.0.1:1 refused' | sort)" ]
	stub timeout 'exit 124'
	run bash "$script" try '[fd00::1]:6379'
	[ "$output" = ':: [fd00::1]:6379 filtered' ]
}

@test "free ports are used only if their service is not installed" {
	serve
	run bash "$script" listen 1=redis.service "$port=other.service"
	[ "$status" -eq 0 ]
	refute grep -q '^systemd-run' "$calls"
}

@test "the sockets end by themselves after a minute" {
	sed "s|^SOCKETS=.*|SOCKETS=$BATS_TEST_TMPDIR/tcp|; s|^\. .*|. '${script%/*}/../common/lib.sh'|" "$script" >"$BATS_TEST_TMPDIR/ports.sh"
	stub systemd-run 'echo "0: 00000000:18EB 00000000:0000 0A" >"'"$BATS_TEST_TMPDIR"'/tcp"'
	run bash "$BATS_TEST_TMPDIR/ports.sh" listen 6379=other.service
	[ "$status" -eq 0 ]
	[ "$(grep '^systemd-run' "$calls")" = 'systemd-run --quiet --unit=redis-ha-ports --property=RuntimeMaxSec=60 systemd-socket-activate --listen=6379 sleep infinity' ]
	bash "$script" end
	grep -q 'systemctl stop redis-ha-ports' "$calls"
}

@test "ports.sh refuses a wrong argument" {
	run bash "$script" scan
	[ "$status" -eq 2 ]
	[ "$output" = 'ports.sh: the first argument must be try, listen or end' ]
}

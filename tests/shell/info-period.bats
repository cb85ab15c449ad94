#!/usr/bin/env bats
# shellcheck disable=SC2154  # variables of bats
# files/sentinel/info-period.sh with a test server that records the commands.

load stubs

setup() {
	folder=$BATS_TEST_TMPDIR
}

# sentinel REPLY [LINES] [PAIR] - start a server on a free port, and write its configuration file with these lines.
# With a file of a certificate and its key it has TLS.
sentinel() {
	python3 - "$folder" "$1" "${2-}" "${3-}" <<-'PROGRAM' 3>&- &
		import pathlib, socket, ssl, sys

		folder, reply = pathlib.Path(sys.argv[1]), sys.argv[2]
		with socket.create_server(("127.0.0.1", 0)) as server:
		    port = server.getsockname()[1]
		    draft = folder / "draft"
		    ports = f"port 0\ntls-port {port}" if sys.argv[4] else f"port {port}"
		    draft.write_text(f'{ports}\nrequirepass "p4ss/w&rd"\nport-x 1\n{sys.argv[3]}')
		    draft.rename(folder / "sentinel-26380.conf")
		    connection = server.accept()[0]
		    if sys.argv[4]:
		        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
		        context.load_cert_chain(sys.argv[4])
		        connection = context.wrap_socket(connection, server_side=True)
		    with connection, connection.makefile("rw", newline="") as stream:
		        lines = [stream.readline().strip() for _ in range(2)]
		        (folder / "asked").write_text("\n".join(lines))
		        stream.write(f"+OK\r\n{reply}\r\n")
	PROGRAM
	wait_until test -e "$folder/sentinel-26380.conf"
}

@test "Sentinel gets the periods of INFO and PING" {
	sentinel +OK
	run bash "$BATS_TEST_DIRNAME/../../files/sentinel/info-period.sh" "$folder" 26380
	[ "$status" -eq 0 ]
	[ -z "$output" ]
	[ "$(cat "$folder/asked")" = $'AUTH p4ss/w&rd\nSENTINEL DEBUG INFO-PERIOD 2000 PING-PERIOD 1000' ]
}

@test "with ACL users it logs in like the other Sentinels" {
	sentinel +OK $'sentinel sentinel-user "peer"\nsentinel sentinel-pass "s3cret/x"\n'
	run bash "$BATS_TEST_DIRNAME/../../files/sentinel/info-period.sh" "$folder" 26380
	[ "$status" -eq 0 ]
	[ "$(head -n 1 "$folder/asked")" = "AUTH peer s3cret/x" ]
}

@test "a Sentinel with a second master keeps its periods" {
	printf 'port 1\nsentinel monitor shop 127.0.0.1 1 2\nsentinel monitor other 127.0.0.1 2 2\n' >"$folder/sentinel.conf"
	run bash "$BATS_TEST_DIRNAME/../../files/sentinel/info-period.sh" "$folder"
	[ "$status" -eq 0 ]
	[ -z "$output" ]
}

@test "if Sentinel refuses the command, its reply is the error message" {
	sentinel '-ERR unknown subcommand'
	run bash "$BATS_TEST_DIRNAME/../../files/sentinel/info-period.sh" "$folder" 26380
	[ "$status" -eq 1 ]
	[[ $output == "Sentinel refuses its periods: -ERR unknown subcommand" ]]
}

# pair NAME - create a certificate with its key
pair() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj "/CN=$1" \
		-keyout "$folder/$1.key" -out "$folder/$1.crt" 2>/dev/null
	cat "$folder/$1.key" "$folder/$1.crt" >"$folder/$1.pem"
}

@test "with TLS it connects to a Sentinel with a certificate of the CA" {
	pair own
	sentinel +OK "tls-ca-cert-file $folder/own.crt"$'\n' "$folder/own.pem"
	run bash "$BATS_TEST_DIRNAME/../../files/sentinel/info-period.sh" "$folder" 26380
	[ "$status" -eq 0 ]
	[ "$(head -n 1 "$folder/asked")" = 'AUTH p4ss/w&rd' ]
}

@test "with TLS it sends no password to a server with another certificate" {
	pair own
	pair other
	sentinel +OK "tls-ca-cert-file $folder/own.crt"$'\n' "$folder/other.pem"
	run bash "$BATS_TEST_DIRNAME/../../files/sentinel/info-period.sh" "$folder" 26380
	[ "$status" -ne 0 ]
	[ ! -e "$folder/asked" ]
}

@test "another Sentinel of the template gets no command" {
	printf 'port 1\n' >"$folder/sentinel-shop.conf"
	run bash "$BATS_TEST_DIRNAME/../../files/sentinel/info-period.sh" "$folder" shop
	[ "$status" -eq 0 ]
	[ -z "$output" ]
}

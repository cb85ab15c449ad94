#!/usr/bin/env bats
# shellcheck disable=SC2154  # variables of the helpers
# leave.sh and hold.sh with test folders.

load stubs

PROJECT=$BATS_TEST_DIRNAME/../..
OURS=(etc/{sysctl.d/60-redis-ha.conf,tmpfiles.d/redis-ha.conf,redis-ha/guard.conf} usr/local/lib/redis-ha/redis-guard
	etc/systemd/system/{redis-guard.service,redis_6379.service.d/{10-redis-ha,20-redis-ha-limits}.conf})
OTHERS=(etc/{redis-ha/tls/node.pem,redis/redis.conf,systemd/system/redis_6379.service.d/override.conf})

setup() {
	use_stubs
	stub systemctl :
	root=$BATS_TEST_TMPDIR/root
	config=$root/etc/redis/redis.conf
	for path in "${OURS[@]}" "${OTHERS[@]}"; do install -D -m 640 /dev/null "$root/$path"; done
	printf '# Managed by redis-ha: change the inventory\nSlave-Priority 7\nport 1' >"$config"
}

files() { find "$root" -type f -printf '%P\n' | LC_ALL=C sort | paste -sd ' '; }

@test "leave removes the kernel's drop-ins too, and nothing that the servers need" {
	bash "$PROJECT/provision/redis/leave.sh" --root "$root"
	[ "$(files)" = "${OTHERS[*]}" ]
	[ "$(cat "$config")" = $'Slave-Priority 7\nport 1' ]
	[ "$(cat "$calls")" = $'systemctl disable --now redis-guard.service\nsystemctl daemon-reload' ]
	[ -z "$(bash "$PROJECT/provision/redis/leave.sh" --root "$root")" ]
}

@test "a check of leave only names the files" {
	before=$(files && cat "$config")
	run bash "$PROJECT/provision/redis/leave.sh" --root "$root" --check
	[ "${#lines[@]}" -eq $((${#OURS[@]} + 1)) ]
	[ "$(files && cat "$config")" = "$before" ]
	[ ! -s "$calls" ]
}

hold() { for _ in 1 2; do bash "$PROJECT/files/adopted/hold.sh" "$config"; done; }
HELD=$'replica-priority 0\nreplicaof 127.0.0.1 0\nmasteruser held:'

@test "an adopted Redis without a password starts held" {
	hold
	[ "$(tail -n +2 "$config")" = $'port 1\nmasterauth held\n'"$HELD" ]
	[ "$(stat -c %a "$config")" = 640 ]
}

@test "an adopted Redis starts held, and keeps its login" {
	printf 'slaveof 10.0.0.1 6379\nmasterauth "secret"\nmasteruser "copier"\n' >"$config"
	hold
	[ "$(cat "$config")" = $'masterauth "secret"\n'"${HELD}copier" ]
}

@test "leave does not edit the file of another Sentinel" {
	cp "$config" "$root/etc/redis/sentinel-shop.conf"
	bash "$PROJECT/provision/redis/leave.sh" --root "$root"
	grep -q 'Managed by' "$root/etc/redis/sentinel-shop.conf"
}

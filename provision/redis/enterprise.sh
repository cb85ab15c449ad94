#!/usr/bin/env bash
# Install the server on Enterprise Linux: Redis 7 or newer, otherwise Valkey. To be sourced; needs role.sh.

# shellcheck source-path=SCRIPTDIR
. "$(dirname "${BASH_SOURCE[0]}")/valkey.sh"

install_enterprise() {
	local package
	package=$(server_package)
	install_packages "$package" openssl
	[ "$package" = redis ] || name_valkey_redis
	add_sentinel_template
}

# server_package - print the chosen or installed package, or else the best one in the repositories
server_package() {
	local version
	if [ "$SET_PRODUCT" = valkey ] || dnf_knows valkey; then
		echo valkey
	elif dnf_knows redis || [ -n "$CHECK" ]; then
		echo redis
	else
		# Without this stream Enterprise Linux 9 offers Redis 6.2
		dnf_stream redis:7
		version=$(dnf_offer redis) || exit
		if [[ ${version%%.*} -ge 7 ]]; then
			echo redis
		elif [ "$SET_PRODUCT" = redis ]; then
			die "the repositories have no Redis 7 or newer; add one that has, or remove \`redis.product\`"
		elif [ -n "$(dnf_offer valkey)" ]; then
			echo valkey
		else
			die "the repositories have neither Redis 7 nor Valkey${version:+, only Redis $version}; add one that has, such as EPEL"
		fi
	fi
}

name_valkey_redis() {
	if [ -e "$UNIT_FOLDER/redis.service" ]; then
		report valkey ok
		return
	fi
	due valkey || return 0
	link_valkey
	write_unit redis-sentinel redis-sentinel sentinel
	write_unit redis redis-server redis # last: an interrupted run starts again
	quietly systemctl daemon-reload
	report valkey changed
}

# The packages have a unit for one Sentinel only
add_sentinel_template() {
	if [ -e "$UNIT_FOLDER/redis-sentinel@.service" ]; then
		report units ok
	elif due units; then
		write_unit redis-sentinel@ redis-sentinel sentinel-%i
		quietly systemctl daemon-reload
		report units changed
	fi
}

# label_folders - with SELinux, label Redis's directories like Valkey's own, unless the policy
# already does. Without these labels, Valkey cannot write its files.
label_folders() {
	local parent folders=() result=ok
	if ! have selinuxenabled || ! selinuxenabled || ! dnf_knows valkey; then return 0; fi
	for parent in /etc /var/lib /var/log; do
		folders+=("$parent/redis")
		[ "$(matchpathcon -n "$parent/redis")" != "$(matchpathcon -n "$parent/valkey")" ] || continue
		due labels || return 0
		have semanage || install_packages policycoreutils-python-utils
		# Add a policy rule, because a plain label would not survive the next relabelling
		quietly semanage fcontext --add --equal "$parent/valkey" "$parent/redis"
		result=changed
	done
	if [ -n "$(restorecon -Rinv "${folders[@]}")" ]; then
		due labels || return 0
		quietly restorecon -R "${folders[@]}"
		result=changed
	fi
	report labels "$result"
}

# write_unit NAME PROGRAM CONFIGURATION
write_unit() {
	local lines
	mapfile -t lines <<-UNIT
		[Unit]
		Description=$2 with $3.conf
		After=network-online.target
		Wants=network-online.target

		[Service]
		Type=notify
		ExecStart=$PROGRAM_FOLDER/$2 /etc/redis/$3.conf --supervised systemd --daemonize no
		User=redis
		UMask=007
		Restart=always
		LimitNOFILE=65535

		[Install]
		WantedBy=multi-user.target
	UNIT
	writing "$UNIT_FOLDER/$1.service" write_line "$UNIT_FOLDER/$1.service" "$(printf '%s\n' "${lines[@]}")"
}

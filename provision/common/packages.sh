#!/usr/bin/env bash
# Install and upgrade packages with apt or dnf. To be sourced; needs lib.sh.

# apt changes this folder when it fetches package lists
LISTS=/var/lib/apt/lists/partial
# dpkg's journal of unfinished changes
JOURNAL=/var/lib/dpkg/updates
APT_LOCKS=' /var/(lib/dpkg|lib/apt/lists|cache/apt/archives)/lock'
DNF_LOCKS=(/var/lib/dnf/rpmdb_lock.pid /var/cache/dnf/{metadata,download}_lock.pid)
# `hosts.packages` and `hosts.package_wait_s`. They are variables because the script of any role may install packages.
: "${PACKAGE_FOLDER:=}" "${PACKAGE_WAIT_S:=120}"
# The options of the package manager that select the source of packages
SOURCES=()

# package_family - apt or dnf
package_family() {
	if have apt-get; then
		echo apt
	elif have dnf; then
		echo dnf
	else
		die "this distribution is not supported: it has neither apt-get nor dnf"
	fi
}

# use_packages FAMILY - wait until no other package manager runs, and set the options. Their own
# timeouts are not enough: apt waits for only one of its locks, and dnf waits without a limit.
use_packages() {
	local holder deadline=$((SECONDS + PACKAGE_WAIT_S))
	while holder=$("$1_lock_holder") && [ -n "$holder" ]; do
		[ "$SECONDS" -lt "$deadline" ] ||
			die "$holder still holds the package lock after $PACKAGE_WAIT_S s; repeat the command when it has finished"
		sleep 1
	done
	"$1_options"
}

apt_lock_holder() {
	local pid name path
	while read -r pid name path; do
		if [[ " $path" =~ $APT_LOCKS ]]; then
			echo "$name (process $pid)"
			return
		fi
	done < <(lslocks --raw --noheadings --output PID,COMMAND,PATH 2>/dev/null)
}

dnf_lock_holder() {
	local file pid name
	for file in "${DNF_LOCKS[@]}"; do
		if { pid=$(cat "$file") && name=$(cat "/proc/$pid/comm"); } 2>/dev/null; then
			echo "$name (process $pid)"
			return
		fi
	done
}

# Keep apt's hooks from asking questions, and needrestart from restarting other services.
apt_options() {
	export DEBIAN_FRONTEND=noninteractive APT_LISTCHANGES_FRONTEND=none APT_LISTBUGS_FRONTEND=none
	export UCF_FORCE_CONFFOLD=1 NEEDRESTART_SUSPEND=1 NEEDRESTART_MODE=l
	[ -n "$PACKAGE_FOLDER" ] || return 0
	local files=("$PACKAGE_FOLDER"/*.deb)
	[ -e "${files[0]}" ] || die "hosts.packages: $PACKAGE_FOLDER has no .deb files; copy them to this machine"
	SOURCES=(-o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts=/dev/null "${files[@]/#/--with-source=}")
}

dnf_options() {
	[ -n "$PACKAGE_FOLDER" ] || return 0
	[ -d "$PACKAGE_FOLDER/repodata" ] || die "hosts.packages: $PACKAGE_FOLDER is not a repository; run createrepo_c on it"
	SOURCES=("--repofrompath=redis-ha,file://${PACKAGE_FOLDER// /%20}" --repo=redis-ha --refresh)
}

# Changed configuration files are kept.
apt_get() {
	apt-get "${SOURCES[@]}" -o "DPkg::Lock::Timeout=$PACKAGE_WAIT_S" \
		-o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}

# install_packages NAME... - install missing packages; reports the step `packages`
install_packages() {
	local family installed missing=()
	family=$(package_family)
	installed=$("${family}_installed" "$@")
	for name in "$@"; do
		[[ $'\n'$installed$'\n' == *$'\n'$name$'\n'* ]] || missing+=("$name")
	done
	if [ ${#missing[@]} -eq 0 ]; then
		report packages ok
		return
	fi
	due packages || return 0
	use_packages "$family"
	"${family}_install" "${missing[@]}"
	report packages changed
}

# require_packages NAME... - fail with advice unless these can be installed. It only fills the caches.
require_packages() {
	local family output
	family=$(package_family)
	use_packages "$family"
	output=$("${family}_fetch" "$@" 2>&1 </dev/null) && return
	output=$(grep -m 1 -E '^(E|Error): ' <<<"$output" || tail -n 1 <<<"$output")
	die "cannot get the packages $* (${output#E: }); give the machine a package index, or put them and" \
		"their dependencies into the folder of \`hosts.packages\` (docs/reference/servers.md)"
}

# Only a download tells: old lists outlast their mirror, and a broken source may be one that is not needed
apt_fetch() {
	local fetch=(apt_get -qq install --download-only --no-install-recommends "$@")
	apt_resume
	if lists_are_fresh && silently "${fetch[@]}"; then return; fi
	[ -n "$PACKAGE_FOLDER" ] || apt-get -qq update || return
	"${fetch[@]}"
}

# The names differ between the releases, and dnf fails for each repository that it needs and cannot reach
dnf_fetch() {
	dnf "${SOURCES[@]}" -q -y --refresh makecache
}

# install_idle UNITS NAME... - like install_packages, and disable new services. UNITS are patterns
# for their systemd units, separated by spaces. Needs role.sh.
install_idle() {
	local record=idle-${1%% *} idle
	# An interrupted run may have left units to disable
	idle=$(pending "$record")
	[ -n "$idle" ] || idle=$(missing_units "$1")
	if [ -z "$CHECK" ] && [ -n "$idle" ]; then save_pending "$record" "$idle"; fi
	install_packages "${@:2}"
	if [ -n "$CHECK" ] || [ -z "$idle" ]; then return 0; fi
	disable_units "$idle"
	clear_pending "$record"
}

# missing_units PATTERNS - print the patterns that match no installed unit
missing_units() {
	local pattern
	set -f
	for pattern in $1; do
		[ -n "$(units_like "$pattern")" ] || printf '%s ' "$pattern"
	done
	set +f
}

# disable_units PATTERNS
disable_units() {
	local pattern unit
	set -f
	for pattern in $1; do
		for unit in $(units_like "$pattern"); do quietly systemctl disable "$unit"; done
	done
	set +f
}

# units_like PATTERN - print the matching units of packages
units_like() {
	find /usr/lib/systemd/system /lib/systemd/system -maxdepth 1 -name "$1" -printf '%f\n' 2>/dev/null |
		sort -u
}

# newer_packages NAME... - fetch the package lists, and print `NAME FROM TO` for each package that an
# upgrade would change
newer_packages() {
	local family names
	family=$(package_family)
	names=$(upgradable "$family" "$@")
	use_packages "$family"
	# shellcheck disable=SC2086  # words
	[ -z "$names" ] || "${family}_newer" $names
}

# held_packages NAME... - fetch the package lists if apt has any of these on hold, and print `NAME FROM TO` for each
# such package with a newer version
held_packages() {
	local name held=()
	[ "$(package_family)" = apt ] || return 0
	for name in "$@"; do
		[[ $(dpkg-query -W -f '${db:Status-Want} ${db:Status-Status}' "$name" 2>/dev/null) != 'hold installed' ]] || held+=("$name")
	done
	[ ${#held[@]} -gt 0 ] || return 0
	use_packages apt
	apt_update -o APT::Update::Error-Mode=any
	LC_ALL=C apt-cache "${SOURCES[@]}" policy "${held[@]}" | awk '
		/^[^ ]/ { name = $1; sub(/:$/, "", name) }
		$1 == "Installed:" { from = $2 }
		$1 == "Candidate:" && $2 != from && $2 != "(none)" { print name, from, $2 }'
}

# upgrade_packages NAME... - upgrade to the versions of newer_packages; reports the step `packages`
upgrade_packages() {
	local family names before
	family=$(package_family)
	names=$(upgradable "$family" "$@")
	# shellcheck disable=SC2086  # words
	if [ -n "$names" ]; then
		use_packages "$family"
		before=$("${family}_versions" $names)
		"${family}_upgrade" $names
		[ "$before" = "$("${family}_versions" $names)" ] || {
			report packages changed
			return
		}
	fi
	report packages ok
}

# upgradable FAMILY NAME... - print the packages that are installed, at least partly, and not on hold
upgradable() {
	local family=$1
	shift
	for name in "$@"; do
		if "${family}_knows" "$name"; then echo "$name"; fi
	done
}

# apt_installed NAME... - print the installed packages
apt_installed() {
	local status name
	while read -r status name; do
		[ "$status" != installed ] || echo "$name"
	done < <(dpkg-query -W -f '${db:Status-Status} ${Package}\n' "$@" 2>/dev/null)
}

# dnf_installed NAME... - print the installed packages, and a message for each other one
dnf_installed() {
	rpm -q --queryformat '%{NAME}\n' "$@" || true
}

# Package lists are reused for an hour, because fetching them takes as long as the installation. If
# the installation fails, it is retried with fresh lists.
apt_install() {
	local install=(apt_get -qq install --no-install-recommends "$@")
	apt_resume
	if lists_are_fresh && without_starting silently "${install[@]}"; then return; fi
	apt_update
	without_starting quietly "${install[@]}"
}

# apt_update OPTION... - fetch the package lists, unless the packages come from a directory
apt_update() {
	[ -n "$PACKAGE_FOLDER" ] || quietly apt-get -qq "$@" update
}

# apt_resume - finish an interrupted installation: apt refuses all changes until then
apt_resume() {
	compgen -G "$JOURNAL/[0-9]*" >/dev/null || return 0
	without_starting quietly dpkg --force-confdef --force-confold --configure -a
}

lists_are_fresh() {
	[ -n "$(find "$LISTS" -maxdepth 0 -mmin -60 2>/dev/null)" ]
}

silently() {
	"$@" >/dev/null 2>&1 </dev/null
}

# apt_knows NAME - whether a package may be upgraded: not on hold, and at least partly installed
apt_knows() {
	case $(dpkg-query -W -f '${db:Status-Want} ${db:Status-Status}' "$1" 2>/dev/null) in
	'' | hold\ * | *\ not-installed | *\ config-files) return 1 ;;
	esac
}

apt_versions() {
	dpkg-query -W -f '${Package} ${Version} ${db:Status-Status}\n' "$@"
}

# Fails if a list cannot be fetched, because there may be newer packages.
apt_newer() {
	local plan
	apt_update -o APT::Update::Error-Mode=any
	if ! plan=$(LC_ALL=C apt-get -s "${SOURCES[@]}" --only-upgrade --no-install-recommends --no-remove install "$@" 2>&1); then
		[[ $plan == *'remove is disabled'* ]] || die "apt cannot upgrade $*: ${plan##*$'\n'}"
		die "the newer packages would remove others, as if they came from another release; put each node into maintenance and upgrade its whole system"
	fi
	awk '
		# Inst NAME [FROM] (TO …; a new package has no FROM. Conf NAME (TO … for an unfinished one
		$1 == "Inst" { named[$2] = 1 }
		$1 == "Inst" || ($1 == "Conf" && !($2 in named)) {
			from = $3 ~ /^\[/ ? $3 : ($1 == "Inst" ? "new" : "unfinished")
			to = $3 ~ /^\[/ ? $4 : $3
			gsub(/[][()]/, "", from)
			gsub(/[][()]/, "", to)
			print $2, from, to
		}' <<<"$plan"
}

apt_upgrade() {
	apt_resume
	without_starting quietly apt_get -qq --only-upgrade --no-install-recommends --no-remove install "$@"
}

# dnf_has_stream NAME:STREAM - whether the distribution has this module stream
dnf_has_stream() {
	use_packages dnf
	silently dnf "${SOURCES[@]}" -q module list "$1"
}

# dnf_stream NAME:STREAM - enable it if the distribution has it
dnf_stream() {
	! dnf_has_stream "$1" || quietly dnf "${SOURCES[@]}" -q -y module enable "$1"
}

# dnf_offer NAME - print the newest version in the repositories, or nothing
dnf_offer() {
	dnf "${SOURCES[@]}" -q -y repoquery --latest-limit=1 --queryformat '%{version}' "$1" || die "failed: dnf repoquery $1"
}

dnf_knows() {
	rpm --quiet -q "$1"
}

dnf_versions() {
	rpm -q --queryformat '%{NAME} %{VERSION}-%{RELEASE}\n' "$@"
}

# The exit status of dnf is 100 if there are newer packages
dnf_newer() {
	local lines status=0
	lines=$(dnf "${SOURCES[@]}" -q --refresh check-update "$@" 2>&1) || status=$?
	case $status in
	0) return ;;
	100) ;;
	*)
		printf '%s\n' "$lines" | tail -n 15 >&2
		die "failed: dnf check-update $*"
		;;
	esac
	for name in "$@"; do
		awk -v name="$name" -v from="$(rpm -q --queryformat '%{VERSION}-%{RELEASE}' "$name")" '
			$1 ~ "^" name "[.][^.]+$" { sub(/^[0-9]+:/, "", $2); print name, from, $2; exit }
		' <<<"$lines"
	done
}

dnf_upgrade() {
	quietly dnf "${SOURCES[@]}" -q -y upgrade "$@"
}

dnf_install() {
	quietly dnf "${SOURCES[@]}" -q -y install "$@"
}

# without_starting COMMAND... - run it while policy-rc.d keeps Debian from starting new services: they
# are not configured yet. An administrator's policy is kept; one from a killed run is replaced.
without_starting() {
	local policy=/usr/sbin/policy-rc.d status=0
	if [ -e "$policy" ] && ! grep -q '^# redis-ha' "$policy"; then
		"$@"
		return
	fi
	printf '#!/bin/sh\n# redis-ha\nexit 101\n' >"$policy"
	chmod 755 "$policy"
	trap 'rm -f /usr/sbin/policy-rc.d' EXIT
	"$@" || status=$?
	rm -f "$policy"
	trap - EXIT
	return "$status"
}

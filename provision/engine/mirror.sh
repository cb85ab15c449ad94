#!/usr/bin/env bash
# Find this host's Debian mirror. To be sourced.

# Used by the scripts that source this file.
# shellcheck disable=SC2034
DEBIAN_KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

# debian_archives SUITE - print the host's Debian archives for another suite, one "URI SUITE" a line,
# the main archive first; nothing on other distributions.
#
# Only this mirror is known to be reachable. Origin and codename come from the signed release files, so a
# third-party repository is not mistaken for Debian's.
debian_archives() {
	# apt expands these, not the shell
	# shellcheck disable=SC2016
	apt-get indextargets --format '$(CODENAME) $(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' |
		awk -v wanted="$1" '
			{ pocket = $1; sub(/^[^-]*/, "", pocket) }
			pocket ~ /^(-updates|-security)?$/ && !printed[$2, pocket]++ {
				print length(pocket) ? 2 : 1, $2, wanted pocket
			}' |
		sort -s -n -k 1,1 | cut -d ' ' -f 2-
}

# apt_settings - print the settings with which this host's apt uses its mirror, one a line: the proxy,
# unless it is on this machine, where containers cannot reach it; and whether release files may be
# outdated, as on a frozen mirror.
apt_settings() {
	apt-config dump Acquire::http::Proxy Acquire::https::Proxy Acquire::Check-Valid-Until Acquire::Check-Date |
		awk '!/"";$|localhost|127\.|\[::1\]/'
}

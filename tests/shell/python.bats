#!/usr/bin/env bats
# shellcheck disable=SC1091,SC2034,SC2154,SC2329  # stubs, and sourced code
# provision/common/python.sh finds or installs a Python, here for the guard.

load stubs

setup() {
	use_stubs
	programs=$BATS_TEST_TMPDIR/programs
	links=$BATS_TEST_TMPDIR/lib/bin
	mkdir "$programs"
	stub rpm 'echo 8'
}

# python NAME STATUS - create a Python whose check of the version ends with STATUS
python() {
	printf '#!/bin/sh\nexit %s\n' "$2" >"$programs/$1"
	chmod +x "$programs/$1"
}

# provision FAMILY OPTION... - run the script on a system whose packages of Python are new enough, unless $old is set
provision() (
	source "$BATS_TEST_DIRNAME/../../provision/guard/1-provision.sh"
	STATE=$BATS_TEST_TMPDIR/state PROGRAMS=$programs LINKS=$links
	family=$1
	package_family() { echo "$family"; }
	install_packages() { if due "$1"; then python "$1" "${old:-0}"; fi; }
	main "${@:2}"
)

@test "a Python that is new enough stays" {
	python python3 0
	run provision dnf
	[ "$status" -eq 0 ]
	[ "$output" = '' ]
	[ ! -e "$links" ]
}

@test "Debian gets the package python3, and no link" {
	provision apt
	[ -x "$programs/python3" ]
	[ ! -e "$links" ]
}

@test "Enterprise Linux 8 gets a newer Python once, and keeps its python3" {
	python python3 1
	run provision dnf --check
	[ "$output" = $':: python3.12 due\n:: python due' ]
	[ ! -e "$links" ]
	run provision dnf
	[ "$output" = ':: python changed' ]
	[ "$(readlink "$links/python3")" = "$programs/python3.12" ]
	refute "$programs/python3"
	run provision dnf
	[ "$output" = '' ]
}

@test "if the package is too old, the error names the link" {
	old=1 run provision apt
	[ "$status" -eq 2 ]
	[[ $output == *"needs Python 3.9 or newer; install one, and make $links/python3 a link to it" ]]
}

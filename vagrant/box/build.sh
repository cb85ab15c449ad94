#!/usr/bin/env bash
# Build a Debian box for libvirt and one for VirtualBox from this host's package mirror. Both have the same disk.
# usage: build.sh SUITE FOLDER
#   SUITE   the Debian suite, for example trixie
#   FOLDER  is created with libvirt.box, virtualbox.box, and the kernel as vmlinuz, to test whether KVM can boot it
# The disk is never mounted: on current kernels, a boot loader cannot be installed on a mounted loop device.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=provision/common/lib.sh
source "$here/../../provision/common/lib.sh"
# shellcheck source=provision/common/packages.sh
source "$here/../../provision/common/packages.sh"
# shellcheck source=provision/engine/mirror.sh
source "$here/../../provision/engine/mirror.sh"
# shellcheck source=provision/engine/bootstrap.sh
source "$here/../../provision/engine/bootstrap.sh"

PATH=$PATH:/usr/sbin:/sbin
TOOLS=(mmdebstrap debian-archive-keyring e2fsprogs fdisk mtools syslinux qemu-utils)
PACKAGES=(
	linux-image-cloud-amd64 initramfs-tools zstd systemd-sysv udev dbus openssh-server sudo
	ca-certificates curl iproute2 iputils-ping less nftables procps python3
)
MBR=/usr/lib/SYSLINUX/mbr.bin
# The disk has a FAT partition for the boot loader and the kernel, and then the root file system
DISK_MIB=8192
BOOT_START_MIB=1
BOOT_MIB=63
ROOT_START_MIB=$((BOOT_START_MIB + BOOT_MIB))
SCRATCH=

require_tools() {
	[ "$(uname -m)" = x86_64 ] ||
		die "builds boxes only for x86-64; set vagrant.box to a box for this machine, or use --provider docker"
	[ "$(dpkg --print-architecture 2>/dev/null)" = amd64 ] ||
		die "builds boxes only on Debian and Ubuntu for amd64; set vagrant.box, or vagrant.system to enterprise-linux-9"
	(($(id -u) == 0)) || die "needs root: ${REDIS_HA_ROOT_CMD:-sudo ./inv} vagrant.box"
	install_packages "${TOOLS[@]}"
}

build_system() {
	# The initramfs finds its disk without udev
	bootstrap "$1" "$SCRATCH/system.tar" "$SCRATCH" --skip=cleanup/apt \
		--dpkgopt='path-exclude=/usr/share/initramfs-tools/*/udev' \
		--include="$(tr ' ' , <<<"${PACKAGES[*]}")" --customize-hook="$here/customize.sh"
	tar -xf "$SCRATCH/system.tar" -C "$SCRATCH/root" --numeric-owner --xattrs --xattrs-include='*'
	report system changed
}

build_disk() {
	local disk=$SCRATCH/disk.raw boot=$SCRATCH/boot.raw
	truncate -s "${BOOT_MIB}M" "$boot"
	quietly mformat -i "$boot" -T $((BOOT_MIB * 2048)) -h 64 -s 32 -H $((BOOT_START_MIB * 2048)) ::
	quietly mcopy -i "$boot" "$SCRATCH/root/vmlinuz" "$SCRATCH/root/initrd.img" "$here/syslinux.cfg" ::
	quietly syslinux --install "$boot"

	truncate -s "${DISK_MIB}M" "$disk"
	sfdisk --quiet "$disk" <<-END
		label: dos
		start=${BOOT_START_MIB}MiB, size=${BOOT_MIB}MiB, type=e, bootable
		start=${ROOT_START_MIB}MiB, type=83
	END
	dd if="$MBR" of="$disk" bs=440 count=1 conv=notrunc status=none
	dd if="$boot" of="$disk" bs=1M seek="$BOOT_START_MIB" conv=notrunc,sparse status=none
	quietly mke2fs -q -F -t ext4 -L root -m 1 -d "$SCRATCH/root" -E "offset=$((ROOT_START_MIB * 1024 * 1024))" \
		"$disk" "$((DISK_MIB - ROOT_START_MIB))M"
	report disk changed
}

# pack HYPERVISOR METADATA FILE... - write a box with these files of the scratch folder
pack() {
	echo "$2" >"$SCRATCH/metadata.json"
	tar -cf "$SCRATCH/boxes/$1.box" -C "$SCRATCH" metadata.json Vagrantfile "${@:3}"
	report "box for $1" changed
}

build_boxes() {
	cp "$here/Vagrantfile" "$here/box.ovf" "$SCRATCH"
	install -m 644 "$SCRATCH/root/vmlinuz" "$SCRATCH/vmlinuz"
	cp "$SCRATCH/vmlinuz" "$SCRATCH/boxes"
	quietly qemu-img convert -c -O qcow2 "$SCRATCH/disk.raw" "$SCRATCH/box.img"
	pack libvirt "{\"provider\": \"libvirt\", \"format\": \"qcow2\", \"virtual_size\": $((DISK_MIB / 1024))}" box.img vmlinuz
	quietly qemu-img convert -O vmdk -o subformat=streamOptimized "$SCRATCH/disk.raw" "$SCRATCH/box.vmdk"
	pack virtualbox '{"provider": "virtualbox"}' box.ovf box.vmdk
}

main() {
	(($# == 2)) || die "usage: build.sh SUITE FOLDER"
	require_tools
	SCRATCH=$(mktemp -d)
	trap 'rm -rf "$SCRATCH"' EXIT
	trap 'exit 130' INT TERM
	mkdir "$SCRATCH/root" "$SCRATCH/boxes"
	build_system "$1"
	build_disk
	build_boxes
	mv -T "$SCRATCH/boxes" "$2"
}

if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main "$@"; fi

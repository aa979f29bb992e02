#!/usr/bin/env bash
# Usage: base.sh DIRECTORY SUITE ARCHITECTURE PACKAGE...
#
# Creates base.cpio.zst and vmlinuz in the directory: a Debian system for the virtual machine. One of the packages must be a kernel.
set -euo pipefail
dir=$1
work=$(mktemp -d "$dir/work.XXXXXX")
trap 'rm -rf "$work"' EXIT
root=$work/root

"$(dirname "$0")/../../../scripts/unpack-debian.sh" "$2" "$3" "$root" '?essential' mawk mount e2fsprogs systemd systemd-sysv kmod procps iproute2 "${@:4}"
cd "$root"
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
cp usr/share/libc-bin/nsswitch.conf etc/
rm -rf var/run var/lock # systemd creates them as links
ln -s sbin/init init
mkdir -p mnt opt srv # only the configuration of base-files creates them

# The root file system is in memory, so it keeps only the modules that the machine loads.
kernel=$(basename usr/lib/modules/*)
find boot usr/lib/modules -type f -name 'vmlinuz*' -exec mv {} "$dir/vmlinuz" ';'
needed='virtio(_ring|_blk|_pci.*)?|ext4|jbd2|mbcache|xfs|quota_(v2|tree)|(lib)?crc(16|32c.*)'
find usr/lib/modules -regextype egrep -name '*.ko*' ! -regex ".*/($needed)\.ko.*" -delete
depmod -b . "$kernel"
rm -rf usr/lib/linux-image-* usr/lib/udev usr/lib/*/{gconv,perl*} usr/share/{perl*,i18n,zoneinfo,bash-completion}

find . -print0 | cpio --quiet -0 -o -H newc | zstd -q -1 -o "$work/base.cpio.zst"
mv "$work/base.cpio.zst" "$dir/"

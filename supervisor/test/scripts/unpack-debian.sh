#!/usr/bin/env bash
# Usage: unpack-debian.sh SUITE ARCHITECTURE DIRECTORY PACKAGE...
#
# Unpacks packages of a Debian suite, such as trixie or testing, with their dependencies. It runs none of their scripts, so it works
# for every architecture. The packages come from the host's Debian mirror. The host's sources and installed packages do not change.
set -euo pipefail
umask 022

suite=$1 architecture=$2 directory=$3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod a+rx "$work"

# shellcheck disable=SC2016 # apt expands the field.
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
sources=("$mirror $suite")
[ "$suite" != testing ] || sources+=("$mirror stable") # packages drop out of testing at times
printf 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s main\n' "${sources[@]}" >"$work/sources.list"
mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/parts"

# Only the packages' scripts need these, so apt is told that they are installed.
printf 'Package: %s\nStatus: install ok installed\nArchitecture: all\nMulti-Arch: foreign\nVersion: 9999\n\n' \
  postgresql-common initramfs-tools usrmerge >"$work/status"
apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o "Dir::Etc::SourceParts=$work/parts"
  -o "Dir::State=$work" -o "Dir::State::Status=$work/status" -o "Dir::Cache=$work/cache"
  -o "APT::Architecture=$architecture" -o "APT::Architectures=$architecture" -o Acquire::Retries=3)
"${apt[@]}" update --error-on=any
"${apt[@]}" install --download-only --no-install-recommends "${@:4}"

for merged in bin sbin lib lib64; do
  mkdir -p "$directory/usr/$merged"
  ln -sfT "usr/$merged" "$directory/$merged"
done
for package in "$work"/cache/archives/*.deb; do
  dpkg-deb --fsys-tarfile "$package" | tar -C "$directory" -x --keep-directory-symlink --exclude=./usr/share/{doc,man,info,locale}
done
[ ! -e "$directory/usr/bin/mawk" ] || ln -sf mawk "$directory/usr/bin/awk"

#!/usr/bin/env bash
# Usage: unpack-pgbackrest.sh SUITE DIRECTORY
#
# Unpacks the pgBackRest of a Debian suite, such as trixie or testing, with its libraries, and provides it as DIRECTORY/bin/pgbackrest.
# The packages come from the host's Debian mirror. The host's sources and installed packages do not change.
set -euo pipefail
umask 022

suite=$1
directory=$(realpath -m "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod a+rx "$work"

# shellcheck disable=SC2016 # apt expands the field.
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$work/sources.list"
mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/parts"

# The package depends on postgresql-common only for its user, so apt is told that this is installed.
printf 'Package: postgresql-common\nStatus: install ok installed\nArchitecture: all\nVersion: 9999\n' >"$work/status"
apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o "Dir::Etc::SourceParts=$work/parts"
  -o "Dir::State=$work" -o "Dir::State::Status=$work/status" -o "Dir::Cache=$work/cache")
"${apt[@]}" update --error-on=any
"${apt[@]}" install --download-only --no-install-recommends pgbackrest

mkdir -p "$directory/root" "$directory/bin"
for package in "$work"/cache/archives/*.deb; do
  dpkg-deb --extract "$package" "$directory/root"
done

# pgBackRest starts its workers by its own name, so --argv0 sends them through the same loader.
loader=("$directory"/root/usr/lib/*-linux-gnu/ld-linux-*)
cat >"$work/pgbackrest" <<SCRIPT
#!/bin/sh
exec '${loader[0]}' --library-path '${loader[0]%/*}' --argv0 "\$0" '$directory/root/usr/bin/pgbackrest' "\$@"
SCRIPT
install "$work/pgbackrest" "$directory/bin/pgbackrest"
"$directory/bin/pgbackrest" version

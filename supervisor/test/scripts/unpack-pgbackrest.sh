#!/usr/bin/env bash
# Usage: unpack-pgbackrest.sh SUITE DIRECTORY
#
# Unpacks the pgBackRest of a Debian suite, such as trixie or testing, with its libraries, and provides it as DIRECTORY/bin/pgbackrest.
set -euo pipefail
umask 022

directory=$(realpath -m "$2")
"$(dirname "$0")/unpack-debian.sh" "$1" "$(dpkg --print-architecture)" "$directory/root" pgbackrest

# pgBackRest starts its workers by its own name, so --argv0 sends them through the same loader.
loader=("$directory"/root/usr/lib/*-linux-gnu/ld-linux-*)
install -D /dev/stdin "$directory/bin/pgbackrest" <<SCRIPT
#!/bin/sh
exec '${loader[0]}' --library-path '${loader[0]%/*}' --argv0 "\$0" '$directory/root/usr/bin/pgbackrest' "\$@"
SCRIPT
"$directory/bin/pgbackrest" version

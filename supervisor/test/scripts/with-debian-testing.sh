#!/usr/bin/env bash
# Usage: with-debian-testing.sh COMMAND...
#
# Runs a command as root in a mount namespace whose /usr has the databases and tools of Debian testing. The host provides the users,
# /usr/local and Go. To get newer packages, remove the directory below.
set -euo pipefail

root=/opt/supd-test/debian-testing
if [ ! -e $root ]; then
  rm -rf $root.new
  "$(dirname "$0")/unpack-debian.sh" testing "$(dpkg --print-architecture)" $root.new '?essential' mawk mount make git procps iproute2 openssl rsync tzdata \
    postgresql pgbackrest mariadb-server mariadb-backup redis-server zstd gcc libc6-dev >&2
  mv $root.new $root
fi

# shellcheck disable=SC2016 # the inner shell expands the variables
exec unshare --mount sh -ec '
  for kept in /usr/local "$(go env GOROOT)"; do mount --rbind --mkdir "$kept" "$0$kept"; done
  mount --rbind "$0/usr" /usr
  exec "$@"' $root "$@"

#!/bin/sh
# Runs before the package is removed. dpkg passes "remove", and rpm passes 0. A removal must not stop members as a side effect.
set -e

case $1 in
  remove | 0) ;;
  *) exit 0 ;;
esac
[ -d /run/systemd/system ] || exit 0

# The unit of an imported service could no longer start, and its old path would be empty after the next boot.
for mounter in /etc/systemd/system/supd-paths-*.service; do
  [ -e "$mounter" ] || continue
  echo "supd: cannot remove the package while it holds an imported service. Run supd import --unit NAME --undo. If the data has left this host, delete $mounter instead." >&2
  exit 1
done

# Each member has a cgroup below that of supd-cgroup. The names of the keeper's own cgroups, such as the guard's, begin with a dot,
# so the pattern skips them. "hold" belongs to the unit.
for member in /sys/fs/cgroup/system.slice/supd-cgroup.service/*/; do
  [ -d "$member" ] && [ "$(basename "$member")" != hold ] || continue
  if [ -n "$(find "$member" -name cgroup.procs -exec cat {} +)" ]; then
    echo "supd: cannot remove the package while members run on this host. Move them (supctl node drain) or stop them in order (systemctl stop supd-members), then retry." >&2
    exit 1
  fi
done
systemctl -q disable --now supd supd-members supd-keeper

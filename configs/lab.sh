#!/bin/sh
# lab.sh runs hosts on this machine, to try supd on: each boots systemd as its first process and has a network address,
# a root directory, a host name and cgroups of its own. Their network leads nowhere but to each other.
#
#   lab.sh up [KEY=VALUE..] make and boot three hosts, h1 (10.77.0.1) to h3. Where LAB/layer has what make install installs they
#                           form a cluster, with these settings in /etc/supd/supd.yaml
#   lab.sh up installed     the same three hosts with supd installed and nothing configured, started or enabled
#   lab.sh run I CMD...     run a command on host I
#   lab.sh off I            shut host I down                  lab.sh cut I      take its power: it sends no further packet
#   lab.sh boot I           boot it again, with its disk      lab.sh new I     another machine with an empty disk takes its place
#   lab.sh new I installed  such a machine with nothing configured
#   lab.sh unplug I         pull its network cable            lab.sh plug I     put it back
#   lab.sh freeze I         suspend all of its processes      lab.sh thaw I     resume them
#   lab.sh disk I NAME DIR [SIZE]  give it a second disk (64M). From its next boot, that disk holds DIR and its current contents
#   lab.sh hide I NAME      the disk is missing from the next boot on          lab.sh show I NAME      it is back
#   lab.sh hang I NAME      all writes to the disk wait       lab.sh resume I   its disks work again
#   lab.sh down             end all hosts and remove them
#   lab.sh images           only build the hosts' common root directory, which the first boot otherwise does, and print its path
#
# LAB is the directory of all this (/tmp/supd-lab); LAB/layer lies over the hosts' common root directory, which has Debian's
# packages LAB_PACKAGES (a,b) too; their services are not started. Root; packages debootstrap, iproute2 and e2fsprogs; cgroup v2.
#
# With LAB_VARIANT=managed, up makes hosts on which systemd-networkd configures the network and firewalld filters it.
# The hosts run Debian 12, or Debian 13 with LAB_RELEASE=trixie.
set -eu

lab=${LAB:-/tmp/supd-lab}
net=lab-$(printf %s "$lab" | cksum | cut -d' ' -f1)

die() { printf 'lab.sh: %s\n' "$*" >&2; exit 1; }

# A lab keeps the variant and the release that it was made with.
variant=$(cat "$lab/variant" 2>/dev/null || echo "${LAB_VARIANT:-plain}")
case $variant in
  plain) variant_packages= ;;
  managed) variant_packages=firewalld,libpam-systemd,netbase,nftables ;;
  *) die "LAB_VARIANT is $variant, but must be plain or managed" ;;
esac
release=$(cat "$lab/release" 2>/dev/null || echo "${LAB_RELEASE:-bookworm}")
case $release in
  bookworm | trixie) ;;
  *) die "LAB_RELEASE is $release, but must be bookworm or trixie" ;;
esac

# image names the hosts' common root directory. It is made once and kept for all laboratories. Its name depends
# on the packages and on the text of this function, so a change to either makes a new one.
image() {
  cache=${XDG_CACHE_HOME:-${HOME:-/var/cache}/.cache}/supd-lab
  root=$cache/$release-$({ echo "$packages"; sed -n '/^image() {$/,/^}$/p' "$0"; } | cksum | cut -d' ' -f1)
  [ ! -e "$root" ] || return 0 # complete as soon as it has this name
  mkdir -p "$cache"
  exec 9>"$root.lock"
  flock 9
  if [ ! -e "$root" ]; then
    rm -rf "$root.new"
    debootstrap --foreign --variant=minbase --include="$packages" "$release" "$root.new" >"$root.log" 2>&1 || die "$(tail -n 3 "$root.log")"
    # PostgreSQL's package chooses the first free port, so the packages' scripts must not see this machine's servers.
    unshare --net chroot "$root.new" /debootstrap/debootstrap --second-stage >>"$root.log" 2>&1 || die "$(tail -n 3 "$root.log")"
    rm -rf "$root.new"/var/cache/apt/* "$root.new"/var/lib/apt/* "$root.new"/usr/share/doc "$root.new"/usr/share/man
    : >"$root.new/etc/machine-id"
    # What only slows a boot down, or is the machine's own business.
    for u in apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service fstrim.timer \
      getty.target systemd-udevd.service systemd-udev-trigger.service systemd-udevd-kernel.socket \
      systemd-udevd-control.socket systemd-update-utmp.service systemd-update-utmp-runlevel.service systemd-timesyncd.service; do
      ln -sf /dev/null "$root.new/etc/systemd/system/$u"
    done
    if [ -n "$extra" ]; then
      (cd "$root.new/etc/systemd/system/multi-user.target.wants" && for u in *; do
        case $u in dbus* | systemd* | remote-fs*) ;; *) ln -sf /dev/null "../$u" ;; esac
      done)
    fi
    mv "$root.new" "$root"
  fi
  exec 9>&-
}

# add_image appends the image with the additional packages $1 to $images.
add_image() {
  extra=$1
  packages=systemd,systemd-sysv,dbus,iproute2,procps,rsync${extra:+,$extra}
  image
  images=$images:$root
}

# choose_images lists the images of a host, each after a colon. The one with LAB_PACKAGES lies over that of the variant, so
# that their combination needs no image of its own.
choose_images() {
  images=
  [ -z "${LAB_PACKAGES:-}" ] || add_image "$LAB_PACKAGES"
  [ -z "$variant_packages" ] || [ "$variant_packages" = "${LAB_PACKAGES:-}" ] || add_image "$variant_packages"
  [ -n "$images" ] || add_image ""
}

# pid is that of host $1's first process, as this machine counts; it fails if the host is off, also when another process has
# its number by now.
pid() {
  p=$(cat "$lab/h$1/pid" 2>/dev/null) && grep -q "/$net/h$1\(/\|\$\)" "/proc/$p/cgroup" 2>/dev/null && echo "$p"
}

need_on() { pid "$1" >/dev/null || die "h$1 is off"; }

cgroups() { awk '{ for (i = 1; i < NF; i++) if ($i == "-" && $(i+1) == "cgroup2") { print $5; exit } }' /proc/self/mountinfo; }

# cable connects host $1 with the switch.
cable() {
  if ! ip netns list | grep -q "^$net\( \|$\)"; then
    ip netns add "$net"
    ip -n "$net" link add br0 type bridge forward_delay 0
    ip -n "$net" link set br0 up
  fi
  ip netns list | grep -q "^$net-$1\( \|$\)" || ip netns add "$net-$1"
  ip -n "$net" link del "v$1" 2>/dev/null || true
  ip -n "$net" link add "v$1" type veth peer name eth0 netns "$net-$1"
  ip -n "$net" link set "v$1" master br0 up
  ip -n "$net-$1" link set lo up
  ip -n "$net-$1" addr add "10.77.0.$1/24" brd + dev eth0 # systemd-networkd cannot adopt one without a broadcast address
  ip -n "$net-$1" link set eth0 up
}

unplug() { ip -n "$net" link set "v$1" down; }

# configure writes host $1's configuration: three hosts that share a secret find each other.
configure() {
  from=$lab/layer/etc/supd
  to=$lab/h$1/disk/etc/supd
  [ -e "$from/supd.yaml" ] && [ "$(cat "$lab/settings")" != installed ] || return 0
  mkdir -p "$to"
  [ -e "$lab/secret" ] || "$lab/layer/usr/local/bin/supd" secret >"$lab/secret"
  install -m 0600 "$lab/secret" "$to/secret"
  {
    echo "api=10.77.0.$1:7950 raft=10.77.0.$1:7951 gossip=10.77.0.$1:7952 host_ip=10.77.0.$1 bootstrap_expect=3"
    echo "bootstrap_secret_file=/etc/supd/secret join=[10.77.0.1,10.77.0.2,10.77.0.3]"
    cat "$lab/settings"
  } | tr ' ' '\n' | sed -n 's/^\([a-z_]*\)=\(.*\)/s|^\1:.*|\1: \2|/p' >"$lab/edits"
  sed -f "$lab/edits" "$from/supd.yaml" >"$to/supd.yaml"
}

# manage hands host $1's network to systemd-networkd and firewalld, in the managed variant. The firewall admits the ports of
# supd. For an address pool, it still needs the commands in docs/concepts/network.md.
manage() {
  [ "$variant" = managed ] || return 0
  run "$1" sh -es "$1" <<'END'
printf '[Match]\nName=eth0\n[Network]\nAddress=10.77.0.%s/24\nIPv6AcceptRA=no\n' "$1" >/etc/systemd/network/10-eth0.network
# The hosts have no udev, and systemd-networkd waits for it unless /sys is read-only.
mkdir -p /etc/systemd/system/systemd-networkd.service.d
printf '[Service]\nReadOnlyPaths=/sys\n' >/etc/systemd/system/systemd-networkd.service.d/lab.conf
firewall-offline-cmd -q --add-port=7950-7953/tcp --add-port=7952-7953/udp
systemctl -q unmask firewalld
systemctl -q enable --now systemd-networkd firewalld
END
}

# start_supd does on host $1 what the manual says for a real one.
start_supd() {
  [ -e "$lab/h$1/disk/etc/supd/supd.yaml" ] || return 0
  run "$1" sh -ec 'systemd-sysusers; systemd-tmpfiles --create supd.conf; systemctl -q enable --now supd-members supd-keeper supd'
}

# await_cluster waits until host $1, if it runs supd, knows three nodes that are ready.
await_cluster() {
  [ -e "$lab/h$1/disk/etc/supd/supd.yaml" ] || return 0
  n=0
  until [ "$(run "$1" supctl get nodes 2>/dev/null | grep -cw Ready)" = 3 ]; do
    n=$((n + 1))
    [ $n -lt 1200 ] || die "h$1 is in no cluster of three: $(run "$1" supctl get nodes 2>&1)"
    sleep 0.1
  done
}

boot() {
  ! pid "$1" >/dev/null || die "h$1 runs"
  choose_images
  h=$lab/h$1
  mkdir -p "$lab/layer" "$h/disk/etc/systemd/system/supd.service.d" "$h/work" "$h/root" "$h/disks"
  echo "h$1" >"$h/disk/etc/hostname"
  # Without one, systemd would adopt the ID that D-Bus has left in the common image.
  [ -s "$h/disk/etc/machine-id" ] || tr -d - </proc/sys/kernel/random/uuid >"$h/disk/etc/machine-id"
  # Each boot has an id of its own. A unit with ProtectKernelTunables= has a /proc of its own, with the machine's.
  printf '[Service]\nBindReadOnlyPaths=/run/boot_id:/proc/sys/kernel/random/boot_id\n' >"$h/disk/etc/systemd/system/supd.service.d/lab.conf"
  cable "$1"
  cgroup=$(cgroups)
  [ -n "$cgroup" ] || die "no cgroup v2 is mounted here"
  mkdir -p "$cgroup/$net/h$1"
  LAB_H=$h LAB_LOWER=$lab/layer$images LAB_CGROUP=$cgroup/$net/h$1 LAB_NETNS=$net-$1 \
    setsid sh "$0" outer >"$h/boot.log" 2>&1 </dev/null 9>&- &
  n=0
  until p=$(cat "$h/pid.new" 2>/dev/null) && grep -qx systemd "/proc/$p/comm" 2>/dev/null; do
    n=$((n + 1))
    [ $n -lt 600 ] || die "h$1 does not boot: $(tail -n 3 "$h/boot.log")"
    sleep 0.1
  done
  mv "$h/pid.new" "$h/pid"
  until case $(run "$1" systemctl is-system-running 2>/dev/null) in running | degraded) true ;; *) false ;; esac; do
    n=$((n + 1))
    [ $n -lt 1200 ] || die "h$1 is still $(run "$1" systemctl is-system-running)"
    sleep 0.1
  done
}

# outer is the host's process on this machine: it enters the host's namespaces.
outer() {
  echo $$ >"$LAB_CGROUP/cgroup.procs"
  rm -f "$LAB_H/pid.new"
  exec ip netns exec "$LAB_NETNS" unshare --cgroup --mount --uts --ipc --pid --fork --kill-child --propagation private sh "$0" inner
}

# inner is the host's first process: it makes the root directory and becomes systemd.
inner() {
  cut -d' ' -f4 /proc/self/stat >"$LAB_H/pid.new" # the parent of cut, in the machine's /proc
  cd "$LAB_H"
  mount -t overlay lab -o "lowerdir=$LAB_LOWER,upperdir=$LAB_H/disk,workdir=$LAB_H/work" root
  for d in disks/*.at; do
    [ -e "$d" ] || continue
    at=$(cat "$d")
    mkdir -p "root$at"
    mount -o loop "${d%.at}.img" "root$at"
  done
  cd root
  mount -t proc proc proc
  mount -t sysfs sys sys
  mount -t tmpfs tmpfs run
  mount -t tmpfs tmpfs tmp
  mkdir -p run/lock
  cat /proc/sys/kernel/random/uuid >run/boot_id
  mount --bind run/boot_id proc/sys/kernel/random/boot_id
  mount -t tmpfs tmpfs dev
  for n in null zero full random urandom tty; do
    touch "dev/$n"
    mount --bind "/dev/$n" "dev/$n"
  done
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=0666,mode=620,gid=5 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  ln -s /proc/self/fd dev/fd
  mount -t tmpfs tmpfs dev/shm
  mount -t tmpfs tmpfs sys/fs/cgroup
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  hostname "$(cat etc/hostname)"
  pivot_root . mnt
  umount -l mnt
  exec env -i container=lab PATH=/usr/sbin:/usr/bin:/sbin:/bin /sbin/init systemd.unified_cgroup_hierarchy=1 >/dev/null 2>&1 </dev/null
}

run() {
  i=$1
  shift
  need_on "$i"
  nsenter -t "$(pid "$i")" -a env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root TERM="${TERM:-dumb}" "$@"
}

# gone waits $2 tenths of a second for the end of host $1. Its shutdown stops all processes for a moment, and nsenter with them,
# which then waits to be continued, and the host's shutdown waits for that process.
gone() {
  n=0
  while p=$(pid "$1"); do
    pkill -CONT -f "^nsenter -t $p " || true
    n=$((n + 1))
    [ $n -lt "$2" ] || die "h$1 does not end"
    sleep 0.1
  done
}

# hang freezes the file system on disk $2 of host $1. On a plain directory, fsfreeze would freeze the file system around it.
hang() {
  at=$(cat "$lab/h$1/disks/$2.at")
  run "$1" mountpoint -q "$at" || die "the disk $2 is not mounted on h$1: boot the host with it first"
  echo "$at" >"$lab/h$1/disks/$2.hung"
  run "$1" fsfreeze --freeze "$at"
}

# resume thaws the disks of host $1. No signal ends a process that waits for a frozen disk, so a host cannot end before that.
resume() {
  for hung in "$lab/h$1"/disks/*.hung; do
    [ -e "$hung" ] || continue
    run "$1" fsfreeze --unfreeze "$(cat "$hung")" || echo "lab.sh: cannot thaw $(cat "$hung") on h$1, which may not be frozen" >&2
    rm "$hung"
  done
}

thaw() { echo 0 >"$(cgroups)/$net/h$1/cgroup.freeze"; }

# cut_power takes the link down first. The host's network namespace outlives its processes, and would otherwise close their
# connections and answer ARP.
cut_power() {
  if p=$(pid "$1"); then
    unplug "$1"
    resume "$1"
    kill -9 "$p"
    thaw "$1" # the parent of its first process is frozen too, and has to collect that process
    gone "$1" 600
  fi
}

shut_down() {
  if p=$(pid "$1"); then
    resume "$1"
    kill -s RTMIN+4 "$p"
    gone "$1" 3000
    unplug "$1"
  fi
}

# disk moves a directory of a host that is off to a file system of its own.
disk() {
  ! pid "$1" >/dev/null || die "h$1 runs: shut it down first"
  at=$lab/h$1/disks/$2
  mkdir -p "$lab/h$1/disks" "$lab/h$1/disk$3" "$lab/h$1/root" # the host may never have booted
  truncate -s "${4:-64M}" "$at.img"
  mkfs.ext4 -q -m 0 -d "$lab/h$1/disk$3" "$at.img"
  chmod --reference="$lab/h$1/disk$3" "$lab/h$1/root"
  find "$lab/h$1/disk$3" -mindepth 1 -delete
  echo "$3" >"$at.at"
}

down() {
  for h in "$lab"/h*/; do
    [ -d "$h" ] || continue
    i=$(basename "$h")
    i=${i#h}
    cut_power "$i"
    ip netns del "$net-$i" 2>/dev/null || true
    rm -rf "$h"
  done
  ip netns del "$net" 2>/dev/null || true
  rm -rf "$lab/layer" "$lab/secret" "$lab/settings" "$lab/variant" "$lab/release" "$lab/edits"
  rmdir "$lab" 2>/dev/null || true
  c=$(cgroups)/$net
  [ ! -d "$c" ] || find "$c" -depth -type d -exec rmdir {} + 2>/dev/null || true
}

[ "$(id -u)" = 0 ] || die "hosts need root"
verb=${1:-}
[ $# -eq 0 ] || shift
case $verb in
  up)
    mkdir -p "$lab/layer"
    echo "$*" >"$lab/settings"
    echo "$variant" >"$lab/variant"
    echo "$release" >"$lab/release"
    for i in 1 2 3; do
      configure $i
      boot $i
      manage $i
      start_supd "$i"
      echo "h$i 10.77.0.$i"
    done
    for i in 1 2 3; do await_cluster $i; done
    ;;
  new)
    cut_power "$1"
    [ ! -d "$lab/h$1/work" ] || rm -rf "$lab/h$1" # a host that has never booted keeps the disks that it was given
    [ "${2:-}" = installed ] || configure "$1"
    boot "$1"
    manage "$1"
    start_supd "$1"
    ;;
  run) run "$@" ;;
  boot) boot "$1" ;;
  off) shut_down "$1" ;;
  cut) cut_power "$1" ;;
  unplug) unplug "$1" ;;
  plug) ip -n "$net" link set "v$1" up ;;
  freeze) echo 1 >"$(cgroups)/$net/h$1/cgroup.freeze" ;;
  thaw) thaw "$1" ;;
  disk) disk "$@" ;;
  hang) hang "$1" "$2" ;;
  resume) resume "$1" ;;
  hide) mv "$lab/h$1/disks/$2.at" "$lab/h$1/disks/$2.hidden" ;;
  show) mv "$lab/h$1/disks/$2.hidden" "$lab/h$1/disks/$2.at" ;;
  down) down ;;
  images)
    choose_images
    echo "${images#:}"
    ;;
  outer | inner) "$verb" ;;
  *)
    sed -n '2,/^set/s/^# \{0,1\}//p' "$0"
    exit 2
    ;;
esac

#!/bin/sh
# Runs after the package's files are installed. dpkg passes "configure", and rpm passes the number of installed versions.
# Members are not restarted. If supd refuses the upgrade, the old version keeps running. Retry with dpkg --configure supd.
set -e

case $1 in
  configure | [1-9]*) ;;
  *) exit 0 ;; # dpkg is rolling back, and nothing has changed
esac

# Units that make install put under /usr/local override the package's. They are renamed, so that local edits are not lost.
old=/usr/local
units=$old/lib/systemd/system
enabled=
if [ -e $units/supd.service ]; then
  echo "supd: this package replaces the installation under $old. The configuration in /etc/supd is kept."
  for u in supd supd-keeper supd-members supd-names supd-cgroup; do
    [ ! -e /etc/systemd/system/multi-user.target.wants/$u.service ] || enabled="$enabled $u"
    [ ! -e $units/$u.service ] || mv -f $units/$u.service $units/$u.service.replaced
  done
  rm -f $old/lib/sysusers.d/supd.conf $old/lib/tmpfiles.d/supd.conf $old/lib/systemd/network/00-supd.network $old/lib/systemd/network/00-supd.link

  # If the upgrade below is refused, its advice to run supd upgrade must not find the old program.
  # The units of imported services name that program by its path. Without it, they could neither stop nor start their servers.
  if grep -rqsF $old/bin/supd /etc/systemd/system; then
    ln -sf /usr/bin/supd $old/bin/supd
  else
    rm -f $old/bin/supd
  fi
fi

systemd-sysusers supd.conf
if [ -d /run/systemd/system ]; then
  systemd-tmpfiles --create supd.conf
  systemctl daemon-reload
  [ -z "$enabled" ] || systemctl -q reenable $enabled
  allowed=0
  [ ! -x /usr/sbin/policy-rc.d ] || /usr/sbin/policy-rc.d supd restart || allowed=$?
  if [ $allowed = 101 ]; then
    echo "supd: policy-rc.d forbids restarts, so a running supd stays at the previous version. To finish the upgrade, run: supd upgrade"
    exit 0
  fi
  /usr/bin/supd upgrade
fi

if [ -e $units/supd.service.replaced ]; then
  for p in supd supctl; do
    rm -f $old/share/bash-completion/completions/$p $old/share/zsh/site-functions/_$p $old/share/fish/vendor_completions.d/$p.fish
  done
  rm -f $old/bin/supctl $old/bin/supd-keeper $old/share/man/man1/supctl.1.gz $old/share/man/man8/supd.8.gz $old/share/man/man8/supd-keeper.8.gz
  rm -f $old/bin/supd-db $old/share/man/man8/supd-db.8.gz
  rm -rf $old/share/doc/supd $old/share/supd/ansible $old/share/supd/monitoring $old/share/supd/docs $old/share/supd/examples $old/share/supd/supd.yaml
fi

if [ ! -e /var/lib/supd/node.json ]; then
  echo "supd: the manual is in /usr/share/supd/docs. To join an existing cluster, run: supd join TOKEN"
  echo "supd: to create a new cluster, run: supd init"
fi

#!/bin/sh
# twins.sh ACTION SERVICE... manages services that are named SIDE-TYPE-RESTART, such as plain-notify-on-failure. One package has all of them.
# Each has an alert, an application with Requires, and one with BindsTo.
#
#   install         build and install the package           import          import the services
#   step COMMAND    run a command for each service, with $s as its name and $pid as its server
#   observe         describe each service on one line, or fail while one is changing
set -eu
action=$1
shift

write_service() {
  kind=${s#*-}
  type=${kind%%-*}
  case $type in
    notify) details= ;; # its start fails by the server's own exit
    simple) details="ExecStartPre=/usr/bin/test ! -e /srv/out/$s.broken" ;;
    forking) details="ExecStartPre=/usr/bin/test ! -e /srv/out/$s.broken
PIDFile=/run/$s.pid" ;;
  esac
  source=
  [ "$type" != forking ] || source="SourcePath=/etc/init.d/$s"
  reload="/usr/bin/pkill -HUP -xf \"server $s\""
  [ "$type" = forking ] || reload="/bin/kill -HUP \$MAINPID"

  cat >"package/lib/systemd/system/$s.service" <<END
[Unit]
$source
OnFailure=alert@$s.service
StartLimitIntervalSec=1h
StartLimitBurst=3
[Service]
Type=$type
Restart=${kind#*-}
# systemd restarts a bound unit only if that is still stopping after this pause, so a short one would make the result random.
RestartSec=1500ms
$details
ExecStart=/usr/bin/perl /root/twin-server.pl $s $type
ExecReload=$reload
[Install]
WantedBy=multi-user.target
END
}

# An application notes whether its server was still running when it stopped.
write_application() {
  cat >"/etc/systemd/system/$1-$s.service" <<END
[Unit]
$2=$s.service
After=$s.service
StartLimitIntervalSec=0
[Service]
ExecStart=sleep infinity
ExecStop=sh -c 'pgrep -xf "server $s" || echo $1 >>/srv/out/$s.unsaved'
END
}

install_all() {
  mkdir -p /srv/out package/DEBIAN package/lib/systemd/system
  for s; do
    mkdir -p "/srv/$s"
    write_service
    write_application requires Requires
    write_application bound BindsTo
  done
  printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nType=oneshot\nExecStart=touch /srv/out/%%i.alert\n' >/etc/systemd/system/alert@.service

  units=$(printf '%s.service ' "$@")
  printf 'Package: twins\nVersion: 1\nArchitecture: all\nMaintainer: root\nDescription: services\n' >package/DEBIAN/control
  cat >package/DEBIAN/postinst <<END
#!/bin/sh
systemctl daemon-reload
deb-systemd-invoke restart $units || true
END
  cat >package/DEBIAN/prerm <<END
#!/bin/sh
[ "\$1" != remove ] || deb-systemd-invoke stop $units
END
  printf '#!/bin/sh\nsystemctl daemon-reload\n' >package/DEBIAN/postrm
  chmod +x package/DEBIAN/post* package/DEBIAN/prerm
  dpkg-deb -b package twins.deb
  dpkg -i twins.deb
  systemctl enable --now "$@"
}

import() {
  systemctl cat "$s" | supctl convert -f - --volume "/srv/$s" -o hcl | sed '/^statefulset/a min_ready = "500ms"' >"$s.hcl"
  supd import --unit "$s" -f "$s.hcl"
}

step() {
  status=0
  pid=$(pgrep -xf "server $s" || true) s=$s sh -c "$command" || status=$?
  echo "$status" >"/srv/out/$s.status"
}

observe() {
  states=$(systemctl is-active "$s" "requires-$s" "bound-$s" "alert@$s" | xargs)
  case $states in *ing*) return 1 ;; esac

  # shellcheck disable=SC2086 # one word for each unit
  set -- $states
  alert=no
  [ ! -e "/srv/out/$s.alert" ] || alert=yes
  echo "$s status=$(cat "/srv/out/$s.status") servers=$(pgrep -cxf "server $s") unit=$1 requires=$2 bound=$3 alert=$alert" \
    "events=$(xargs <"/srv/out/$s.events" | tr ' ' ,)"
}

case $action in
  install) install_all "$@" ;;
  import) for s; do import; done ;;
  step)
    command=$1
    shift
    systemctl reset-failed
    for s; do
      rm -f "/srv/out/$s.alert" "/srv/out/$s.unsaved"
      : >"/srv/out/$s.events"
    done
    for s; do step & done
    wait
    ;;
  observe)
    [ -z "$(systemctl list-jobs --no-legend)" ]
    for s; do observe; done
    ;;
esac

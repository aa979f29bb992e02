#!/bin/sh
# ledger.sh installs and starts a service that reports to /srv/out if it runs twice, or without all of its data.
set -eu
mount --make-rshared / # as on a real host, until the next boot
install -d -m 777 /srv/out
install -d -o daemon /srv/ledger
install -o daemon -m 644 /dev/null /srv/ledger/starts
install -o daemon /dev/null /srv/out/starts
echo "OWNER=$(hostname)" >/etc/default/ledger

install /dev/stdin /usr/local/bin/ledger <<'END'
#!/bin/sh
[ ! -e /srv/out/broken ] || exit 1
[ -z "$TYPO" ] || exit 1
exec 8>/srv/out/lock
flock -n 8 || echo "two copies ran" >>/srv/out/faults
[ "$(wc -l </srv/ledger/starts)" -ge "$(wc -l </srv/out/starts)" ] || echo "data was missing" >>/srv/out/faults
[ "$1" = "$2" ] || echo "host $1 got the variables of $2" >>/srv/out/faults
if [ -n "$SUP_MEMBER" ] && [ -e /srv/out/crash ]; then echo "cannot open the ledger"; exit 1; fi

trap 'echo TERM >>/srv/out/signals; while [ -e /srv/out/slow ]; do touch /srv/out/stopping; sleep 0.1; done; date +%s.%N >/srv/out/stopped; kill $!; exit 0' TERM
echo "${SUP_MEMBER:-systemd} $(date +%s.%N)" | tee -a /srv/ledger/starts /srv/out/starts
sleep infinity 8>&- &
wait
END

cat >/etc/systemd/system/ledger.service <<'END'
[Service]
User=daemon
EnvironmentFile=/etc/default/ledger
ExecStart=/usr/local/bin/ledger %H $OWNER
[Install]
WantedBy=multi-user.target
END
# Like a package, this creates the directory whenever it is missing.
echo 'd /srv/ledger - daemon' >/etc/tmpfiles.d/ledger.conf
systemctl enable --now ledger
supctl convert -f /etc/systemd/system/ledger.service --volume /srv/ledger -o hcl | sed '/^statefulset/a min_ready = "500ms"' >ledger.hcl

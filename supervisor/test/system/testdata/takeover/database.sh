#!/bin/sh
# database.sh SERVER ACTION does what a host's own scripts do to one of Debian's databases. They know nothing about supd.
set -eu
server=$1
cd /

case $server in
  mariadb)
    unit=mariadb dir=/var/lib/mysql program=mariadbd log=/var/log/mysql/error.log
    reset() { mariadb -e 'CREATE OR REPLACE DATABASE app; CREATE TABLE app.t (n SERIAL, word TEXT)'; }
    put() { mariadb app -e "INSERT INTO t (word) VALUES ('$1')"; }
    rows() { mariadb app -Ne 'SELECT word FROM t ORDER BY n'; }
    reopen() { mariadb-admin --local flush-error-log; }
    shut_down() { mariadb-admin shutdown; }
    ;;
  postgres)
    version=$(ls /etc/postgresql)
    unit=postgresql@$version-main dir=/var/lib/postgresql/$version/main program=postgres log=/var/log/postgresql/server.log
    sql() { runuser -u postgres -- psql -XAtq -v ON_ERROR_STOP=1 -c "$1"; }
    reset() { sql 'SET client_min_messages = error; DROP TABLE IF EXISTS t; CREATE TABLE t (n serial, word text)'; }
    put() { sql "INSERT INTO t (word) VALUES ('$1')"; }
    rows() { sql 'SELECT word FROM t ORDER BY n'; }
    reopen() { systemctl reload "$unit" && sql 'SELECT pg_rotate_logfile()' >/dev/null; }
    shut_down() { pg_ctlcluster --skip-systemctl-redirect "$version" main stop; }
    ;;
  redis)
    unit=redis-server dir=/var/lib/redis program=redis-server log=/var/log/redis/redis-server.log
    call() { redis-cli -e -s /run/redis/redis.sock "$@"; }
    reset() { call del t >/dev/null; }
    put() { call rpush t "$1" >/dev/null; }
    rows() { call lrange t 0 -1; }
    reopen() { call save >/dev/null; }
    shut_down() { stop; } # the unit has Restart=always
    ;;
esac

configure() {
  mkdir -p "/etc/systemd/system/$unit.service.d"
  printf '[Unit]\nStartLimitIntervalSec=0\n' >"/etc/systemd/system/$unit.service.d/often.conf" # the scripts start the server more often than systemd allows

  case $server in
    mariadb)
      install -d -o mysql /var/log/mysql
      printf '[mariadbd]\nlog_error=%s\ninnodb_log_file_size=8M\n' "$log" >/etc/mysql/conf.d/small.cnf
      chown -R mysql: "$dir"
      ;;
    postgres) # Debian's unit forks
      sed "s|/17/|/$version/|g" /root/foreground.conf >"/etc/systemd/system/$unit.service.d/foreground.conf"
      # On some kernels, systemd's SIGKILL for the log collector also kills the server of a start that is already waiting.
      printf '[Service]\nFinalKillSignal=SIGTERM\n' >"/etc/systemd/system/$unit.service.d/signal.conf"
      printf "%s\n" logging_collector=on "log_directory='/var/log/postgresql'" "log_filename='server.log'" ssl=off \
        >"/etc/postgresql/$version/main/conf.d/lab.conf"
      ;;
    redis) echo 'unixsocket /run/redis/redis.sock' >>/etc/redis/redis.conf ;;
  esac
}

stop() {
  systemctl stop "$unit"
  if pgrep -x "$program"; then
    echo "the server has outlived systemctl stop"
    exit 1
  fi
}

stop_by_own_command() {
  shut_down
  timeout 30 sh -c "until systemctl is-active $unit | grep -qx inactive; do sleep 0.1; done"
  ! pgrep -x "$program"
}

# The start arrives at the moment when the unit should become inactive.
restart_by_signal() {
  [ "$server" != redis ] || return 0
  pid=$(pgrep -ox "$program")
  kill "$pid"
  timeout 60 tail -f -s 0.005 --pid "$pid" /dev/null
  systemctl start "$unit"
  rows >/dev/null
}

# A start returns only when the server has recovered.
restart_after_crash() {
  [ "$server" != postgres ] || return 0 # systemd does not restart that unit
  [ "$server" != redis ] || call save >/dev/null
  pid=$(pgrep -ox "$program")
  kill -KILL "$pid"
  timeout 60 tail -f -s 0.005 --pid "$pid" /dev/null
  while systemctl is-active "$unit" | grep -qx deactivating; do sleep 0.1; done # systemd would fail the start
  systemctl start "$unit"
  rows >/dev/null
}

# SIGTERM lets PostgreSQL's sessions finish. The application's start waits for that, and then starts the server.
start_app_during_shutdown() {
  [ "$server" = postgres ] || return 0
  sql 'SELECT pg_sleep(5)' >/dev/null &
  until sql 'SELECT wait_event FROM pg_stat_activity' | grep -q PgSleep; do sleep 0.1; done
  kill "$(pgrep -ox "$program")"
  timeout 30 sh -c "until systemctl is-active $unit | grep -qx deactivating; do sleep 0.1; done"
  systemd-run -q -p Type=oneshot -p "Requires=$unit.service" -p "After=$unit.service" sh /root/database.sh "$server" serves
  wait $!
}

# Debian's parent unit stays active, and starts the server before its unit can have noticed the shutdown.
start_parent_after_shutdown() {
  [ "$server" = postgres ] || return 0
  shut_down
  systemctl start postgresql
  rows >/dev/null
}

case $2 in
  install)
    cp -a "$dir" "$dir.own" && rm -r "$dir" && mv "$dir.own" "$dir" # a directory of the lab's image cannot be renamed
    configure
    # The application writes when it starts, and again some time after it was asked to stop.
    cat >"/etc/systemd/system/app-$server.service" <<END
[Unit]
Requires=$unit.service
After=$unit.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh /root/database.sh $server put app-started
ExecStop=sleep 2
ExecStop=sh /root/database.sh $server put app-saved
[Install]
WantedBy=multi-user.target
END
    systemctl unmask -q "$unit"
    systemctl enable -q --now "$unit"
    [ "$server" != postgres ] || { systemctl unmask -q postgresql && systemctl enable -q --now postgresql; }
    ;;
  import)
    systemctl cat "$unit" | supctl convert -f - --name "$unit" --volume "$dir" -o hcl | sed '/^statefulset/a min_ready = "500ms"' >"/root/$server.hcl"
    supd import --unit "$unit" -f "/root/$server.hcl"
    ;;
  maintain)
    reset
    put before-backup
    stop_by_own_command
    rm -rf "/root/$server.backup"
    cp -a "$dir/." "/root/$server.backup"
    systemctl start "$unit"
    put after-backup
    rows

    stop
    find "$dir" -mindepth 1 -delete
    cp -a "/root/$server.backup/." "$dir"
    systemctl start "$unit"
    put after-restore

    for _ in 1 2 3; do restart_by_signal; done
    restart_after_crash
    start_app_during_shutdown
    start_parent_after_shutdown

    mv "$log" "$log.1"
    reopen
    timeout 30 sh -c "until [ -e $log ]; do sleep 0.1; done"

    pid=$(pgrep -ox "$program")
    deb-systemd-invoke restart "$unit.service"
    [ "$(pgrep -ox "$program")" != "$pid" ] || echo "the package's restart did nothing"
    systemctl enable -q --now "app-$server"
    ;;
  finish)
    systemctl start "app-$server" # waits for the job of the boot
    rows
    systemctl disable -q --now "app-$server"
    ;;
  put) put "$3" ;;
  stop) stop ;;
  shut-down) stop_by_own_command ;;
  start) systemctl start --no-block "$unit" ;;
  serves) systemctl -q is-active "$unit" && rows ;;
esac

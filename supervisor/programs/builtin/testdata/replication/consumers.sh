# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# What the scenarios about logical replication slots share. They need PostgreSQL 17 or later.
arguments=(-c wal_level=logical)
installation=/opt/supd-test/postgresql-17
tools=$installation/bin
versions=$top/versions
mkdir "$versions"
ln -s $installation "$versions/17"

any_primary="host=$(ip 0),$(ip 1),$(ip 2) port=$port user=postgres password=app dbname=postgres target_session_attrs=read-write connect_timeout=2"
reader=3 subscriber=4 # their places in pids, after the members

# checked COMMAND... runs a command after each member has reported its status, without the intervals between two checks.
checked() {
  local n
  for n in "${!pids[@]}"; do
    ((n < reader)) || continue
    expire "$n" slots copies
    run "$n" status >"$n/status"
  done
  "$@"
}

notes() { grep -E "notice=$2( |\$)" "$1/status"; }
no_notices() { for n; do ! grep notice= "$n/status" || return 1; done; }
setting_is() { prints "$3" client "$1" "SHOW $2"; }
awaits() { setting_is "$primary" synchronized_standby_slots "$1"; }

# copied N... succeeds if the replicas have usable copies of the primary's failover slots.
copied() {
  local n slots usable="SELECT slot_name FROM pg_replication_slots WHERE failover AND NOT temporary AND invalidation_reason IS NULL"
  slots=$(client "$primary" "$usable ORDER BY 1") || return 1
  for n; do prints "$slots" client "$n" "$usable AND synced ORDER BY 1" || return 1; done
  no_notices "$@"
}

# start_reader streams the slot "changes" to a file, as a change-data-capture client does.
start_reader() {
  mkdir -p $reader
  "$tools/pg_recvlogical" -d "$any_primary" -S changes --start --no-loop -f $reader/changes -F 1 -s 1 &>>$reader/log &
  pids[reader]=$!
}

# reading COMMAND... reconnects the reader first, sooner than its own loop would.
reading() {
  if exited "${pids[reader]}" >/dev/null; then start_reader; fi
  "$@"
}

# read_all succeeds if the reader has received exactly the acknowledged rows. It can receive a row twice.
read_all() { diff <(seq "$acknowledged") <(sed -n 's/^table public.t: INSERT: n\[integer\]://p' $reader/changes | sort -nu); }

start_subscriber() {
  mkdir $subscriber
  "$tools/initdb" -D $subscriber/data -U postgres -A trust --no-sync >$subscriber/log
  "$tools/postgres" -D $subscriber/data -h "$(ip $subscriber)" -p "$port" -k '' -c fsync=off -c shared_buffers=16MB \
    -c wal_retrieve_retry_interval=200ms -c wal_receiver_status_interval=1s &>>$subscriber/log &
  pids[subscriber]=$!
  eventually create $subscriber
}

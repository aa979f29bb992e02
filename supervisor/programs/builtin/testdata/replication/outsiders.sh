# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The primary names each client outside the set that can acknowledge a commit, and does not count it once the members have
# stopped acknowledging. These steps begin and end with member 0 as the primary, which waits for member 1 or 2.
both="$(ip 1) $(ip 2)"
outsider_key=weakened
if [ "$image" = redis ]; then outsider_key=notice; fi # Redis still fails over

# names REPLICAS and trusts REPLICAS expect that number of streaming members, with and without an outside client.
names() { eventually reports 0 "replicas=$1 .*$outsider_key=outside-replica:127[.0-9]*"; }
trusts() { eventually has_only_members "$1"; }
has_only_members() { lacks 0 'weakened\|outside-replica' && grep -w "replicas=$1" "$top/status"; }

# start_commit returns when a commit waits for a replica, which commit_waits shows. The client's ID is in commit.
start_commit() {
  acknowledged=$((acknowledged + 1))
  limit=600 insert 0 $acknowledged &
  commit=$!
  eventually commit_waits
}

step "members are not taken for outside clients"
listed=$both
has_only_members 2

case $image in
postgres)
  without_slot="FROM pg_stat_replication WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid) AND state = 'streaming'"
  commit_waits() { prints 1 client 0 "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"; }

  # receive USER PASSWORD NAME starts a client that stores the WAL, and returns when it has acknowledged all of it.
  receive() {
    PGPASSWORD=$2 PGAPPNAME=$3 "${psql[-1]%/*}/pg_receivewal" --no-loop --synchronous -D "$(mktemp -d -p "$top")" -h "$(ip 0)" -p "$port" -U "$1" &
    receiver=$!
    eventually prints t client 0 "SELECT flush_lsn = pg_current_wal_flush_lsn() $without_slot"
  }
  stop_receiving() {
    kill -INT "$receiver"
    wait "$receiver"
    eventually prints '' client 0 "SELECT pid FROM pg_stat_replication EXCEPT SELECT active_pid FROM pg_replication_slots"
  }

  step "an asynchronous outside replica is welcome"
  receive postgres app reporting
  has_only_members 2
  stop_receiving

  step "one with the members' name is reported, in any case of that name and with any daemon"
  receive postgres app SUPD_Replica
  names 2
  unset listed
  names 2
  stop_receiving

  step "so is one with a member's primary_conninfo, even while a member is away"
  receive supd_replication "$password" supd_replica
  listed=$both
  names 2
  run 2 detach
  names 1

  step "a member that has never had a slot counts, as with the scripts of 0.3.0"
  listed="$both $(ip 3)" trusts 2
  stop_receiving

  step "one that attaches after the members have gone completes no commit"
  run 1 detach
  eventually reports 0 replicas=0
  start_commit
  receive postgres app supd_replica
  commit_waits || fail "an outside replica has acknowledged a commit"
  names 0
  follow 1
  names 1
  wait "$commit"
  stop_receiving

  step "nor does one with the members' account while they are silent, and that needs no status command"
  signal STOP 1
  start_commit
  eventually prints t client 0 "SELECT current_setting('synchronous_standby_names') !~ '^ANY 1 '"
  receive supd_replication "$password" supd_replica
  commit_waits || fail "an outside replica has acknowledged a commit"
  signal CONT 1
  eventually fails commit_waits
  wait "$commit"
  stop_receiving
  follow 2
  ;;

mariadb)
  commit_waits() { prints 1 as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE state LIKE 'Waiting for semi-sync ACK%'"; }

  # attach SEMI_SYNC makes member 2 replicate as a reporting server would.
  attach() {
    as_root 2 "STOP SLAVE; SET GLOBAL rpl_semi_sync_slave_enabled = $1; CHANGE MASTER TO master_user = 'report', master_password = 'report'; START SLAVE"
    write
    complete 2
  }

  step "an outside replica with the members' account is reported, even while a member is away"
  listed=$(ip 1)
  names 1
  listed="$(ip 1) $(ip 3)"
  names 1

  step "the primary refuses writes while only that replica would acknowledge them"
  run 1 detach
  names 0
  refuses 0
  reports 0 blocked=replicas
  follow 1
  write # needs no status command

  step "an asynchronous one is welcome"
  as_root 0 "CREATE USER report IDENTIFIED BY 'report'; GRANT REPLICATION SLAVE ON *.* TO report"
  attach 0
  trusts 1

  step "a semi-synchronous one with its own account is reported with any daemon"
  attach 1
  names 1
  unset listed
  names 1

  step "one that attaches after the members have gone completes no commit, and connects when a member is back"
  listed=$(ip 1)
  as_root 0 "SET GLOBAL init_connect = 'SET @own = 7'"
  as_root 2 'STOP SLAVE'
  run 1 detach
  eventually reports 0 replicas=0
  start_commit
  as_root 2 'START SLAVE'
  has_tried() { ! commit_waits || grep 'admits no other replica' 0/log; }
  eventually has_tried
  commit_waits || fail "an outside replica has acknowledged a commit"
  prints 7 client 0 'SELECT @own' || fail "an application cannot connect, or lacks the user's init_connect"
  follow 1
  wait "$commit"
  complete 2
  prints 'SET @own = 7' as_root 0 'SELECT @@init_connect' || fail "the user's init_connect has changed"
  as_root 0 "SET GLOBAL init_connect = ''"

  step "the same holds while the members are silent, and that needs no status command"
  as_root 2 'STOP SLAVE'
  signal STOP 1
  start_commit
  eventually fails mariadb --no-defaults -h "$(ip 0)" -P "$port" -u report -preport -e 'DO 0'
  signal CONT 1
  wait "$commit"
  as_root 2 'START SLAVE'
  complete 2
  run 2 detach
  follow 2
  ;;

redis)
  step "any outside replica of the primary is reported, because it satisfies WAIT"
  listed=$(ip 1)
  names 1

  step "the primary refuses writes while only that replica would acknowledge them"
  run 1 detach
  names 0
  refuses 0
  reports 0 blocked=replicas
  follow 1
  write

  step "the same holds while the members are silent, and that needs no status command"
  client 0 'CONFIG SET min-replicas-to-write 2' >/dev/null
  run 0 status
  signal STOP 1
  requires() { prints "min-replicas-to-write"$'\n'"$1" client 0 'CONFIG GET min-replicas-to-write'; }
  eventually fails requires 2
  signal CONT 1
  eventually requires 2 # the user's value
  client 0 'CONFIG SET min-replicas-to-write 1' >/dev/null
  write

  step "an outside replica is also reported if it announces a member's address"
  listed=$both
  client 2 "CONFIG SET replica-announce-ip $(ip 1)" >/dev/null
  client 2 'CLIENT KILL TYPE master' >/dev/null
  names 1
  client 2 "CONFIG SET replica-announce-ip $(ip 2)" >/dev/null

  step "an outside replica of a replica is welcome"
  listed=$(ip 1)
  client 2 'CONFIG SET masteruser supd_replication' >/dev/null # only a primary has the members' own users
  client 2 "REPLICAOF $(ip 1) $port" >/dev/null
  write
  complete 2
  trusts 1
  follow 2
  ;;
esac

listed=$both
trusts 2
unset listed

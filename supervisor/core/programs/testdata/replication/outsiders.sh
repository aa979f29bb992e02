# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The primary names each client outside the set that can acknowledge a commit. These steps begin and end with member 0 as the
# primary, which waits for member 1 or 2.
both="$(ip 1) $(ip 2)"

# names REPLICAS and trusts REPLICAS expect that number of streaming members, with and without an outside client.
names() { eventually reports 0 "replicas=$1 .*weakened=outside-replica:127[.0-9]*"; }
trusts() { eventually has_only_members "$1"; }
has_only_members() { lacks 0 weakened && grep -w "replicas=$1" "$top/status"; }

step "members are not taken for outside clients"
listed=$both
has_only_members 2

case $image in
postgres)
  # receive USER PASSWORD NAME starts a client that stores the WAL and acknowledges it.
  receive() {
    PGPASSWORD=$2 PGAPPNAME=$3 "${psql[-1]%/*}/pg_receivewal" --no-loop --synchronous -D "$(mktemp -d -p "$top")" -h "$(ip 0)" -p "$port" -U "$1" &
    receiver=$!
    eventually prints 3 client 0 "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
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
  follow 2
  ;;

mariadb)
  # attach SEMI_SYNC makes member 2 replicate as a reporting server would.
  attach() {
    as_root 2 "STOP SLAVE; SET GLOBAL rpl_semi_sync_slave_enabled = $1; CHANGE MASTER TO master_user = 'report', master_password = 'report'; START SLAVE"
    write
    complete 2
  }

  step "an outside replica with the members' account is reported"
  listed=$(ip 1)
  names 1

  step "an asynchronous one is welcome"
  as_root 0 "CREATE USER report IDENTIFIED BY 'report'; GRANT REPLICATION SLAVE ON *.* TO report"
  attach 0
  trusts 1

  step "a semi-synchronous one with its own account is reported with any daemon, also while it acknowledges alone"
  attach 1
  names 1
  unset listed
  run 1 detach
  write
  names 0
  follow 1
  run 2 detach
  follow 2
  ;;

redis)
  step "any outside replica of the primary is reported, because it satisfies WAIT"
  listed=$(ip 1)
  names 1

  step "so is one that announces a member's address"
  listed=$both
  client 2 "CONFIG SET replica-announce-ip $(ip 1)" >/dev/null
  client 2 'CLIENT KILL TYPE master' >/dev/null
  names 1
  client 2 "CONFIG SET replica-announce-ip $(ip 2)" >/dev/null

  step "an outside replica of a replica is welcome"
  listed=$(ip 1)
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

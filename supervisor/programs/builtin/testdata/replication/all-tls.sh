# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Members in adjacent modes of TLS replicate, a verifying client follows a failover, and a renewal drops no connection.

# Each database provides plain N, which connects without TLS, and senders N, which identifies the replicas' connections.
case $image in
postgres)
  plain() { PGSSLMODE=disable client "$1" 'SELECT 1'; }
  senders() { client "$1" 'SELECT pid FROM pg_stat_replication JOIN pg_stat_ssl USING (pid) WHERE ssl'; }
  locally() { (become "$1" psql -h "$top/$1/run/postgresql" -p "$port" -U postgres -c 'SELECT 1'); }
  protocol=(-starttls postgres)
  ;;
mariadb)
  plain() { mariadb --no-defaults --skip-ssl -h "$(ip "$1")" -P "$port" -u app -papp -e 'SELECT 1'; }
  senders() { as_root "$1" "SELECT id FROM information_schema.PROCESSLIST WHERE command = 'Binlog Dump'"; }
  locally() { (become "$1" mariadb -S "$top/$1/run/mysqld/mysqld.sock" -proot -e 'SELECT 1'); }
  protocol=(-starttls mysql)
  ;;
redis)
  plain() { REDISCLI_AUTH=app "$redis_cli" -e -h "$(ip "$1")" -p "$port" PING; }
  senders() { cli "$1" CLIENT LIST TYPE replica | grep -F "laddr=$(ip "$1"):$tls_port " | cut -d ' ' -f 1; }
  locally() { (become "$1" REDISCLI_AUTH=app redis-cli -e PING); }
  protocol=() tls_port=$((port + 1))
  ;;
esac

presents_current_certificate() {
  timeout 10 openssl s_client "${protocol[@]}" -connect "$(ip "$1"):$tls_port" -CAfile "$top/ca.crt" -verify_return_error \
    -verify_hostname primary.db </dev/null | openssl x509 | cmp - "$top/$1/tls/tls.crt"
}

step "a replica that offers TLS follows a primary without it"
start_set
modes[1]=offered
protect 1
plain 1 >/dev/null

step "a replica that requires TLS copies and follows a primary that offers it"
stop 0
run 1 detach
promote 1
modes[2]=required
join 2
write
complete 2

step "after a failover, a verifying client writes, and the old primary follows"
crash 1
run 2 detach
eventually reports 2 position
promote 2
join 1
write
complete 1 2
! plain 2 &>/dev/null || fail "a member that requires TLS accepts a plain connection"
locally 2 >/dev/null
has_old_scripts 1 || tests_primary 1

step "a reload tests the replicas' login over TLS"
declare -A number=([postgres]=vacuum_cost_limit [mariadb]=wait_timeout [redis]=timeout)
declare_set "{\"settings\": {\"${number[$image]}\": \"999\"}}"
for n in 1 2; do has_old_scripts $n || configure $n; done

step "a renewal drops no connection"
eventually reports 2 replicas=1
before=$(senders 2)
[ -n "$before" ] || fail "replication is not encrypted"
certify 2
(become 2 program-certificate)
eventually presents_current_certificate 2
write
complete 1
[ "$(senders 2)" = "$before" ] || fail "the replica has reconnected"

if [[ $image = mariadb && -z $released_members ]]; then # 0.4.0 restores neither
  step "mariadb-upgrade reaches a server that requires TLS"
  # With a password, a client could verify the server without its CA.
  as_root 2 "SET sql_log_bin = 0; GRANT ALL ON *.* TO $(id -un)@localhost IDENTIFIED VIA unix_socket"
  (become 2 mariadb-upgrade -S "$top/2/run/mysqld/mysqld.sock" "--user=$(id -un)" --force --upgrade-system-tables --silent)

  step "each member restores the account for renewals, and the routines for copies"
  run 1 status
  as_root 2 'DROP USER supd_tls@localhost; DROP FUNCTION mysql.supd_backup_size; DROP PROCEDURE mysql.supd_backup'
  write
  complete 1
  restored() { run "$1" status && as_root "$1" 'SHOW GRANTS FOR supd_tls@localhost; SHOW CREATE PROCEDURE mysql.supd_backup; DO mysql.supd_backup_size()'; }
  for n in 1 2; do
    eventually restored $n
    (become $n MYSQL_ROOT_PASSWORD=unknown program-certificate)
  done
  reports 1 streaming=true
fi

step "a replica that requires TLS refuses a primary from another CA"
crash 1
modes[1]=required
prepare 1
create_ca "$top/1/tls/ca"
if [ "$image" = redis ]; then
  run 1 rejoin
  launch 1
  eventually run 1 follow
else
  ! quietly 1 rejoin || fail "the replica has accepted the primary's certificate"
fi
eventually grep -iE 'certificate verify failed|unable to get local issuer|certificate signature failure' "$top/1/log"

step "the data of a member that required TLS serves plain connections without it"
[ "$image" != redis ] || crash 1
stop 2
modes[2]=''
sync=false
start_primary 2
plain 2 >/dev/null
complete 2

# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with postgres.sh
# TLS for PostgreSQL. Only sets with a tls block have this file.

# Without these options, libpq uses TLS if the primary offers it. It would fail on a home directory that it cannot search
# for a client certificate, so sslcert names a file that does not exist.
if [ "$SUP_TLS_REQUIRED" = true ]; then
  primary_tls=" hostaddr=$SUP_PRIMARY_IP host=primary.$SUP_SERVICE_FQDN sslmode=verify-full sslrootcert=${SUP_TLS_DIR// /\\ }/ca.crt"
  primary_tls+=" sslcert=$run/no-certificate"
fi

# print_tls_rules FILE prints the rules of pg_hba.conf, preceded by those that reject plain connections.
print_tls_rules() {
  printf '%s\n' "hostnossl all all all reject $tls_mark" "hostnossl replication all all reject $tls_mark"
  print_own_rules "$1"
}

# require_tls ARG... makes the server reject plain connections. PostgreSQL 15 cannot include files in pg_hba.conf. The
# default file gets the rules, so that a user can still edit and reload it. The server reads a copy of any other.
require_tls() {
  local file
  file=$(configured hba_file "$@") || exit
  if [[ $file -ef $PGDATA/pg_hba.conf && -w $file && ! -L $file ]] && ! mounted "$file"; then
    replace_rules print_tls_rules
  else
    print_tls_rules "$file" >"$run/pg_hba.conf"
    overrides+=(-c "hba_file=$run/pg_hba.conf")
    echo "$run/pg_hba.conf" >"$run/hba_file" # for admit_local_account
  fi
}

configure_tls() {
  [ -z "$SUP_ATTEMPT" ] || return 0 # the server of an init step or hook has no clients
  overrides+=(-c ssl=on -c "ssl_cert_file=$SUP_TLS_DIR/tls.crt" -c "ssl_key_file=$SUP_TLS_DIR/tls.key")
  if [ "$SUP_TLS_REQUIRED" = true ]; then require_tls "$@"; else drop_tls_rules; fi
}

# load_certificate signals the server, which keeps its connections. The entry point has recorded its PID.
load_certificate() {
  local pid
  started
  read -r pid <"$run/server"
  if [ "$pid" = none ]; then tool pg_ctl -s reload; else kill -HUP "$pid"; fi
}

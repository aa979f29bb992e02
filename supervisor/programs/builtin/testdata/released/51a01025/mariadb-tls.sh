# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with mariadb.sh
# TLS for MariaDB. Only sets with a tls block have this file.

# A replica that does not verify the primary uses TLS if the primary offers it.
if [ "$SUP_TLS_REQUIRED" = true ]; then
  client_tls=("--ssl-ca=$SUP_TLS_DIR/ca.crt" --ssl-verify-server-cert)
  link_tls=", master_ssl = 1, master_ssl_ca = $(text "$SUP_TLS_DIR/ca.crt"), master_ssl_verify_server_cert = 1"
else
  client_tls=(--skip-ssl-verify-server-cert)
  link_tls=$unverified_link
fi

# tls_account can only reload. Each start gives it a new password, so renewal does not depend on any user's password.
tls_account=supd_tls

# print_init_file prints the statements of the configured init-file, followed by those that create tls_account.
print_init_file() {
  local file password
  file=$(setting init-file)
  if [ -n "$file" ]; then
    [[ $file = /* ]] || file=$(setting datadir)/$file
    cat "$file"
    echo
  fi

  password=$(<"$run/tls-password")
  [ "$(setting wsrep-on)" != TRUE ] || echo 'SET wsrep_on = OFF;'
  echo 'SET sql_log_bin = 0;'
  echo "CREATE OR REPLACE USER $tls_account@localhost IDENTIFIED BY '$password' PASSWORD EXPIRE NEVER;"
  echo "GRANT RELOAD ON *.* TO $tls_account@localhost;"
}

configure_tls() {
  local random
  [ -z "$SUP_ATTEMPT" ] || return 0 # the server of an init step or hook has no clients
  read_settings
  random=$(od -An -N24 -tx1 /dev/urandom | tr -d ' \n')
  (
    umask 077
    echo "Aa-Zz-$random" >"$run/tls-password" # the prefix satisfies password validation plugins
    print_init_file >"$run/tls.sql"
    setting socket >"$run/tls-socket"
  )

  mariadbd+=(--ssl "--ssl-cert=$SUP_TLS_DIR/tls.crt" "--ssl-key=$SUP_TLS_DIR/tls.key" "--init-file=$run/tls.sql")
  [ "$SUP_TLS_REQUIRED" != true ] || mariadbd+=(--require-secure-transport=ON)
}

# load_certificate keeps the server's connections. LOCAL keeps the statement out of the binary log.
load_certificate() {
  local password socket flush
  password=$(<"$run/tls-password")
  socket=$(<"$run/tls-socket")
  mariadb=$(system mariadb)
  flush=("--socket=$socket" --skip-ssl --connect-timeout=10 -e 'FLUSH LOCAL SSL')
  MYSQL_PWD=$password sql "--user=$tls_account" "${flush[@]}" && return

  # Loading a dump of the database mysql replaces all accounts, including tls_account.
  from_file MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD
  MYSQL_PWD=${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD} sql "${flush[@]}" ||
    die "cannot load the certificate as $tls_account or as root. To load it and to restore $tls_account, run: $supctl restart $SUP_MEMBER"
}

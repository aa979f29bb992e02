# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with mariadb.sh
# TLS for MariaDB. Only sets with a tls block have this file.

# A client that does not verify the primary uses TLS if the primary offers it.
if [ "$SUP_TLS_REQUIRED" = true ]; then
  client_tls=("--ssl-ca=$SUP_TLS_DIR/ca.crt" --ssl-verify-server-cert)
else
  client_tls=(--skip-ssl-verify-server-cert)
fi

# names_only_own_server OPTION... fails if a client's options or variables give another host or port than the member's.
names_only_own_server() {
  local word kind='' value own
  # A long option can have prefixes, and can be abbreviated. Short options can be combined, unless they take a value.
  local long='^--([a-z]+[-_])*(ho|por)[a-z]*=?(.*)$' short='^-[^-hPSupeD]*([hP])(.*)$'
  for word in "-h${MARIADB_HOST:-localhost}" "-h${MYSQL_HOST:-localhost}" ${MYSQL_TCP_PORT:+"-P$MYSQL_TCP_PORT"} "$@"; do
    if [ -n "$kind" ]; then
      value=$word
    elif [[ $word =~ $short ]]; then
      kind=${BASH_REMATCH[1]} value=${BASH_REMATCH[2]}
    elif [[ ${word,,} =~ $long ]]; then
      kind=${BASH_REMATCH[2]} value=${BASH_REMATCH[3]}
    fi
    [[ -n $kind && -n $value ]] || continue

    case $kind in
    h | ho) own='localhost|127\.0\.0\.1' ;;
    P | por) own="${SUP_PORT_MYSQL:-3306}|${SUP_PORT_RESTORED-}" ;; # a restored copy has the second
    esac
    has "$own" "$value" || return 1
    kind='' value=''
  done
}

# Since 11.4, a client verifies the certificate even on the socket, and without a password it needs the CA for that. The CA cannot
# be a default, because the client would then refuse servers outside the set.
trust_own_server() {
  local first=0 configured
  while has '--(no-|print-)?defaults.*' "${args[first]-}"; do first=$((first + 1)); done # these must precede all others
  read -ra configured -d '' < <("$program" "${args[@]::first}" --print-defaults) || true # it reads up to the end

  names_only_own_server "${configured[@]}" "${args[@]}" || return 0
  args=("${args[@]::first}" --skip-ssl-verify-server-cert "${args[@]:first}")
}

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
  echo "$own_session;"
  echo "CREATE OR REPLACE USER $tls_account@localhost IDENTIFIED BY '$password' $account_options;"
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

  mariadbd+=(--ssl "--ssl-cert=$(for_server "$SUP_TLS_DIR/tls.crt")" "--ssl-key=$(for_server "$SUP_TLS_DIR/tls.key")")
  mariadbd+=("--init-file=$(for_server "$run/tls.sql")")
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

# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with data.sh
server_name=postgres manager_group=postgres login_variables=(POSTGRES_USER POSTGRES_PASSWORD)

# is_temporary LINK succeeds if the server has temporary tablespaces, and this one holds no logged table or index.
is_temporary() {
  local dir setting
  ! has_logged_tables "$1" || return 1
  ! matches 'temp[-_]tablespaces' "$working/postmaster.opts" || return 0
  dir=$(tools) && setting=$("$dir/postgres" -C temp_tablespaces -D "$working" 2>/dev/null) && [ -n "$setting" ]
}

locations() {
  local link
  [ -e "$working/postmaster.opts" ] || return 0 # the server has not entered its data directory yet
  [ -n "$data" ] || echo "$working" >"$run/data-directory"

  printf 'fixed\t%s\n' "$working"
  [ ! -L "$working/pg_wal" ] || realpath -m "$working/pg_wal" | sed 's/^/fixed\t/'
  for link in "$working"/pg_tblspc/*; do
    is_temporary "$link" || realpath -m "$link" | sed 's/^/tablespace\t/'
  done
}

# ask_server QUERY prints the result of a query.
ask_server() {
  local dir
  dir=$(tools) || return
  from_file POSTGRES_USER POSTGRES_PASSWORD
  use_server "$working" 3 && sql -c "$1"
}

# mismatched_databases prints the databases whose collation has changed since they recorded its version.
mismatched_databases() {
  ask_server "SELECT string_agg(quote_ident(datname), ', ' ORDER BY datname) FROM pg_catalog.pg_database
    WHERE datallowconn AND datcollversion <> pg_catalog.pg_database_collation_actual_version(oid)"
}

# sorting_libc prints the version of the C library, if a database's indexes were built with it. The locale C has no version.
sorting_libc() {
  ask_server "SELECT max(datcollversion) FROM pg_catalog.pg_database
    WHERE datallowconn AND datlocprovider = 'c' AND datcollversion = pg_catalog.pg_database_collation_actual_version(oid)"
}

# inspect_server compares the collation versions after each start, so it covers restores, moves, upgrades and new images or
# libraries alike. It repeats that while they differ, or while the query fails. Versions before 15 do not record them.
inspect_server() {
  local lock names libc checked_pid='' due=0 report=$run/supd-collations
  mapfile -t lock 2>/dev/null <"$working/postmaster.pid" || return 0 # the server has exited
  [[ ${lock[7]} = ready* && -n ${lock[4]} ]] && (($(<"$working/PG_VERSION") >= 15)) || return 0
  [ ! -s "$run/collations-due" ] || read -r checked_pid due <"$run/collations-due"
  if [[ $checked_pid = "$pid" ]] && [[ $due = never || $EPOCHSECONDS -lt $due ]]; then return 0; fi

  if ! names=$(mismatched_databases) || ! libc=$(sorting_libc) || ! save "$run/supd-sorting-libc" <<<"$libc"; then
    say "cannot compare the collation versions"
    due=$((EPOCHSECONDS + 600))
  elif [ -n "$names" ]; then
    save "$report" <<<"$names"
    due=$((EPOCHSECONDS + 20))
  else
    rm -f "$report"
    due=never
  fi
  echo "$pid $due" >"$run/collations-due"
}

rescue() {
  local link location target version
  for link in "$data"/pg_tblspc/*; do
    location=$(realpath -m "$link")
    find_source "$location" 'PG_*'
    [ -n "$source" ] || continue

    target=$data/tablespace-${link##*/}
    [ -d "$target" ] || mkdir -m 0700 "$target"
    [ "$EUID" != 0 ] || chown --reference="$data" "$target"
    for version in "$source"/PG_*; do copy_into_volume "$version" "$target/${version##*/}"; done

    ln -sfT "$target" "$data/.supd-link"
    mv -T "$data/.supd-link" "$link"
    sync -f "$data"
    rm -r "$source"/PG_*
  done
}

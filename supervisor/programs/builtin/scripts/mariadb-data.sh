# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with data.sh
server_name=mariadbd manager_group=mariadb login_variables=(REPLICATION_PASSWORD {MARIADB,MYSQL}_ROOT_PASSWORD)

locations() {
  [ -d "$working/mysql" ] || return 0 # the server has not entered its data directory yet
  [ -n "$data" ] || echo "$working" >"$run/data-directory"

  printf 'fixed\t%s\n' "$working"
  find "$working" -ignore_readdir_race -maxdepth 1 -type l -xtype d -printf 'fixed\t%p\n'
  remote_tables "$working" | sed 's/^[^\t]*/table/'
}

# inspect_server records the series of a server that an earlier release has started. The server's own files may name another
# series, and the installed package may have changed since that start.
inspect_server() {
  local version
  [[ ! -e $working/$series_record && -O $working ]] || return 0
  if ! { version=$(server_version "/proc/$pid/exe") && (save "$working/$series_record" <<<"$version"); }; then
    say "cannot record the series of the server"
  fi
}

# rescue puts each file where it would be without DATA DIRECTORY or INDEX DIRECTORY.
rescue() {
  local tables link path
  tables=$(remote_tables "$data")
  while IFS=$'\t' read -r link path; do
    [ -n "$path" ] || continue
    find_source "$path"
    [ -n "$source" ] || continue

    copy_into_volume "$source" "${link/%.isl/.ibd}"
    [[ $link != *.isl ]] || rm "$link"
    sync -d "${link%/*}"
    rm "$source"
  done <<<"$tables"
}

# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with data.sh
server_name=$software-server manager_group=redis login_variables=(REPLICATION_PASSWORD)

# locations relies on CONFIG SET dir changing the server's working directory. The server may write a future file when it stops.
locations() {
  local file names=(dump.rdb appendonlydir)
  [ ! -e "$run/data-files" ] || mapfile -t names <"$run/data-files"

  if [ -n "$data" ]; then
    printf 'directory\t%s\n' "$working"
    [[ ! $working -ef $data ]] || return 0
    printf 'future\t%s\n' "${names[@]/#/"$working"/}" "$working"/*.rdb
    return
  fi

  # The server started without persistence, or its settings are unknown.
  [ "$PROGRAM_SIDECAR" != true ] || return 0
  [ ! -e "$run/data-files" ] || unset 'names[0]' # even a cache writes snapshots for replication
  for file in "${names[@]/#/"$working"/}"; do
    if [ -e "$file" ]; then printf 'fixed\t%s\n' "$file"; else printf 'future\t%s\n' "$file"; fi
  done
}

rescue() {
  local names files path
  mapfile -t names <"$run/data-files"
  files=$(misplaced_files "${names[@]}")
  while read -r path; do
    [ -n "$path" ] || continue
    find_source "$path"
    [ -n "$source" ] || continue

    copy_into_volume "$source" "$data/${path##*/}"
    rm -r "$source"
  done <<<"$files"
}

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

# inspect_server tells the next start if the server has left its append-only file behind, as after CONFIG SET appendonly no.
inspect_server() {
  local file descriptor is_closed=false
  [[ -n $data && -r /proc/$pid/fd && ! -e $bin/replication.sh ]] || return 0 # with failover, the manager restores appendonly
  for file in "$data"/*.aof "$data"/*/*.incr.aof; do
    [[ -e $file && $file != *.unused-* ]] || continue
    for descriptor in "/proc/$pid/fd"/*; do
      if [[ $descriptor -ef $file ]]; then is_closed=false; break 2; fi
    done
    is_closed=true
  done

  file=$data/.supd-log-closed
  if [[ $is_closed = false && -e $file ]]; then rm "$file"; fi
  if [[ $is_closed = true && ! -e $file ]] && is_server "$pid"; then (save "$file" </dev/null) || say "cannot record that appendonly is off"; fi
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

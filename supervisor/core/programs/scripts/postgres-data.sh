# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with data.sh
server_name=postgres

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

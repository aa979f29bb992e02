# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, program.sh and the other archive scripts
# PostgreSQL's archive. supd-db takes, checks, tests and restores the backups. This script prepares the user, the programs
# and the volumes for it.

archive_callbacks='push_with_pgbackrest|supply_locale' # pgBackRest looks for its name in archive_command

prepare_archive() {
  from_file POSTGRES_USER POSTGRES_PASSWORD
  leave_root postgres /var/lib/postgresql "$PGDATA" -- "$0" "$@"
  forget_client_variables
  unset "${!PGBACKREST_@}"
  export PGDATA
}

base() { exec "$supd_db" postgres base; }
check() { exec "$supd_db" postgres check; }
search_repository() { exec "$supd_db" postgres search; }

test_restore() {
  dir=$(tools)
  exec "$supd_db" postgres test "$0" "$dir" "$1"
}

has_data() {
  [ -e "$PGDATA/.supd-made" ] || { [ -e "$PGDATA/PG_VERSION" ]; return; }
  complete_restore
}

# complete_restore moves the restored database and its tablespaces into place.
complete_restore() {
  local link tablespaces=()
  for link in "$PGDATA"/.supd-made/pg_tblspc/*; do [ ! -L "$link" ] || tablespaces+=("$(readlink "$link")"); done
  (set -e && seed "$PGDATA" PG_VERSION false "${tablespaces[@]}") || die "cannot complete the restore in $PGDATA"
}

# discard_tablespaces VERSION removes what an interrupted replay has written to the volumes. It replays a tablespace that is
# newer than the backup directly into its location.
discard_tablespaces() {
  local link lifetime below
  for link in "$PGDATA"/.supd-new/pg_tblspc/*; do
    classify "$link"
    [[ ! -L $link || $lifetime != volume ]] || rm -rf --one-file-system "$link/PG_$1_"*
  done
}

restore_data() {
  local chosen lineage version
  chosen=$("$supd_db" postgres choose) || exit
  read -r lineage version <<<"$chosen"
  dir=$(exact_tools "$version" 2>/dev/null) || missing "PostgreSQL $version, which wrote the archive," "postgresql-$version"
  say "restoring lineage $lineage to ${PROGRAM_RESTORE_TIME:-its end}"

  with_volumes discard_tablespaces "$version"
  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  "$supd_db" postgres restore "$0" "$dir" "$lineage"

  sync -f "$PGDATA/.supd-new"
  find "$PGDATA/.supd-new/pg_tblspc" -mindepth 1 -maxdepth 1 -exec sync -f {} +
  mv "$PGDATA/.supd-new" "$PGDATA/.supd-made"
  complete_restore
  say "the restore is complete"
}

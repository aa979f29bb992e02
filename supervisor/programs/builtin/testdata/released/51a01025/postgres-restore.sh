# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, program.sh and the other archive scripts
# PostgreSQL's restore, and the test that rehearses it. Both replay the WAL in a temporary server without a network.

server_pid=''
hidden_settings=postgresql.auto.conf.supd

before_removing_work() {
  [ -z "$server_pid" ] || ! kill -QUIT "$server_pid" 2>/dev/null || wait "$server_pid" || true # it was to fail
}

has_data() {
  local link tablespaces=()
  [ -e "$PGDATA/.supd-made" ] || { [ -e "$PGDATA/PG_VERSION" ]; return; }

  for link in "$PGDATA"/.supd-made/pg_tblspc/*; do [ ! -L "$link" ] || tablespaces+=("$(readlink "$link")"); done
  (set -e && seed "$PGDATA" PG_VERSION false "${tablespaces[@]}") || die "cannot complete the interrupted restore in $PGDATA"
}

# fetch_segment NAME PATH is the temporary server's restore_command. The server takes every status up to 125 for the end of
# the archive. It also falls back to an ancestor's file, which may hold changes that a failover has discarded.
fetch_segment() {
  local fork status=0
  use_repository "$REPLAY_REPOSITORY"
  lineage=$REPLAY_LINEAGE
  for fork in $REPLAY_FORKS; do
    [[ ${1:0:8} != "${fork:0:8}" || $1 = *.history || $1 < $fork ]] || exit 1
  done

  patience=60 tolerated=$not_found backrest archive-get --pg1-path="$PGDATA" "$1" "$2" || status=$?
  has "0|$not_found" $status || exit 255
  if [[ $status = 0 && $REPLAY_REPOSITORY = RESTORE && $1 != *.history ]]; then
    (check_new_tablespaces "$1" "$2") || exit 255
  fi
  exit $status
}

# dump_tablespace_records NAME PATH prints the records about tablespaces that end in a fetched WAL file. A record can begin
# on the last page of the previous file, which the server has kept in pg_wal. pg_waldump fails where the valid WAL ends.
dump_tablespace_records() {
  local page=8192 segment_size number start position_of_previous kept scan=$REPLAY_WORK/scan
  segment_size=$(stat -c %s "$2") || return
  number=$((16#${1:8:8} * ((1 << 32) / segment_size) + 16#${1:16:8}))
  start=$((number * segment_size))
  rm -rf "$scan" && mkdir "$scan" && ln -s "$(realpath "$2")" "$scan/$1" || return
  "$REPLAY_PROGRAMS/pg_waldump" --rmgr=Tablespace "$scan/$1" 2>/dev/null || [ $? = 1 ] || return

  printf -v position_of_previous %08X%08X $(((start - segment_size) >> 32)) $((((start - segment_size) & 0xFFFFFFFF) / segment_size))
  kept=("$PGDATA"/pg_wal/????????"$position_of_previous")
  [ ${#kept[@]} != 0 ] || return 0

  ln -s "${kept[-1]}" "$scan/${1:0:8}$position_of_previous" || return
  "$REPLAY_PROGRAMS/pg_waldump" --rmgr=Tablespace --path="$scan" --timeline=$((16#${1:0:8})) \
    --start="$(location_of $((start - page)))" --end="$(location_of $((start + page)))" 2>/dev/null || [ $? = 1 ]
}

location_of() { printf '%X/%X' $(($1 >> 32)) $(($1 & 0xFFFFFFFF)); }

# check_new_tablespaces NAME PATH exits if a fetched WAL file creates a tablespace in a directory that contains one. The server
# cannot map such a directory. Each directory is checked once, because the replay itself fills it afterward.
check_new_tablespaces() {
  local records line path checked=$REPLAY_WORK/checked-locations
  records=$(dump_tablespace_records "$@") || die "cannot search the WAL file $1 for tablespaces with pg_waldump"
  touch "$checked" || exit

  while IFS= read -r line; do
    [[ $line = *'desc: CREATE '* ]] || continue
    [[ $line =~ desc:\ CREATE\ [0-9]+\ \"(.*)\"$ ]] || die "the WAL file $1 creates a tablespace whose path has a line break"
    path=${BASH_REMATCH[1]}
    if [ -z "$path" ] || matches -Fx -e "$path" "$checked"; then continue; fi

    check_locations "$path"
    printf '%s\n' "$path" >>"$checked" || exit
  done <<<"$records"
}

# fetch_history SEGMENT sets history for the timeline of an archived WAL file.
fetch_history() { history=$(get_file backrest repo-get "$(wal_directory)/${1:0:8}.history") || exit; }

# choose_backup TIME sets last to the WAL file that ends the history, and label, size and backup_segment to the latest backup
# that leads to the time. An empty time stands for the end of the archive, and "checked" for the position of the last check.
choose_backup() {
  local wal backups judged hole seconds
  backups=$(list_backups)
  wal=$(list_wal)
  last=${record[segment]}
  [ -n "$1" ] || last=$(printf '%s\n' "$wal" "$last" | grep -v history | sort | tail -n 1)
  fetch_history "$last"

  seconds=$(date -d "${record[until]}" +%s)
  if [ -z "$1" ]; then seconds=$((1 << 40)); elif [ "$1" != checked ]; then seconds=$(date -d "$1" +%s); fi
  judged=$(printf '%s\n' "$wal" "$backups" | judge_backups "$last" | awk -v time="$seconds" '$6 <= time { line = $0 } END { print line }')
  [ -n "$judged" ] || die "lineage $lineage no longer has a base backup from before that time. Choose a later time"
  read -r hole label _ backup_segment _ _ size <<<"$judged"

  # A gap after the time does no harm, and the server finds one before it.
  if [[ $hole != - ]] && has '|checked' "$1"; then
    die "the archive has a gap: the WAL file $hole is missing. To restore the part before the gap, add a time to the restore block"
  fi
}

# list_tablespaces prints OID=PATH for each tablespace of the chosen backup.
list_tablespaces() {
  backrest repo-get "backup/$stanza/$label/backup.manifest" | sed -nE 's#^pg_tblspc/([0-9]+)=\{"path":"([^"]*)","tablespace-id".*#\1=\2#p'
}

# find_programs sets dir to the programs of the version that wrote the archive.
find_programs() {
  echo "${record[version]}" >"$work/PG_VERSION"
  dir=$(PGDATA=$work tools 2>/dev/null) || missing "PostgreSQL ${record[version]}, which wrote the archive," "postgresql-${record[version]}"
}

# copy_backup ARG... copies the chosen backup into PGDATA. It leaves the recovery settings to the server's arguments, and
# hides those of ALTER SYSTEM until stop_replay. With the type preserve, pgBackRest would not restore them at all.
copy_backup() {
  local processes
  processes=$(nproc)
  say "copying the backup $label, which has $((size >> 20)) MiB"
  patience=60 verbosity=info backrest restore --pg1-path="$PGDATA" --set="$label" --type=none \
    --process-max=$((processes < 8 ? processes : 8)) "$@" || exit
  [ ! -e "$PGDATA/postgresql.auto.conf" ] || mv "$PGDATA/postgresql.auto.conf" "$PGDATA/$hidden_settings" || exit
  [ -e "$PGDATA/backup_label" ] || die "the backup $label has no backup_label"
  touch "$PGDATA/recovery.signal"
}

# start_replay ARG... starts the temporary server. It ignores the backup's configuration, which was written for another
# host, and it neither archives nor connects to anything.
start_replay() {
  local locks prepared origins timeline=$((16#${last:0:8}))
  origins=$(origin_limit "$PGDATA")
  locks=$(control 'max_locks_per_xact setting')
  prepared=$(control 'max_prepared_xacts setting')
  [ "${backup_segment:0:8}" != "${last:0:8}" ] || timeline=current
  echo 'local all all trust' >"$work/hba.conf"

  # shellcheck disable=SC2016 # awk expands these
  REPLAY_FORKS=$(with_history "$last" 'BEGIN { for (t in fork) { n = int(fork[t] / size); printf "%08X%s ", t, substr(name_of(n), 9) } }')
  export REPLAY_FORKS REPLAY_LINEAGE=$lineage REPLAY_WORK=$work REPLAY_PROGRAMS=$dir REPLAY_VERSION=${record[version]}
  "$dir/postgres" -D "$PGDATA" -c config_file=/dev/null -c "data_directory=$PGDATA" -c "hba_file=$work/hba.conf" -c ident_file=/dev/null \
    -c listen_addresses= -c "unix_socket_directories=$work" -c port=5432 -c ssl=off -c external_pid_file= -c lc_messages=C \
    -c logging_collector=off -c log_destination=stderr -c shared_buffers=128MB -c huge_pages=off -c shared_preload_libraries= \
    -c max_logical_replication_workers=0 -c autovacuum=off -c archive_mode=off -c synchronous_standby_names= -c primary_conninfo= \
    -c hot_standby=off -c wal_level=logical -c fsync=off -c "max_locks_per_transaction=$locks" -c "max_prepared_transactions=$((prepared + 100))" \
    -c "$origins" -c track_commit_timestamp=on -c recovery_target_action=promote \
    -c "restore_command=exec $bin/program-archive fetch_segment %f %p" -c "recovery_target_timeline=$timeline" "$@" \
    > >(tee "$work/replay.log" >&2) 2>&1 &
  server_pid=$!
}

# await_replay succeeds when the server has finished its recovery, and fails if it exits. Each fetch has its own deadline.
await_replay() {
  local lock
  while kill -0 "$server_pid" 2>/dev/null; do
    lock=()
    mapfile -t lock 2>/dev/null <"$PGDATA/postmaster.pid" || true # the server has not written it yet
    [[ ${lock[7]} != ready* || -e $PGDATA/recovery.signal ]] || return 0
    sleep 0.05
  done
  server_pid=''
  retry 5 grep -q 'database system is shut down' "$work/replay.log" || say "the server's log is incomplete"
  return 1
}

# replay_failure prints why the temporary server has exited.
replay_failure() {
  local cause
  cause=$(sed -n 's/^supd-problem: //p' "$work/replay.log" | tail -n 1)
  [ -n "$cause" ] || cause=$(sed -nE '/(FATAL|PANIC): /{ s/.*(FATAL|PANIC): +//; s/^(could not [a-z ]*)[^a-z ].*/\1/; p; q }' "$work/replay.log")
  case $cause in
  'recovery ended before'* | 'WAL ends before'* | 'could not locate required checkpoint'*)
    echo "the archive has a gap before that time, or a damaged WAL file. Choose an earlier time"
    ;;
  *) echo "cannot replay the WAL: $cause" ;;
  esac
}

# missing_tablespace prints the directory of a tablespace that was created after the backup, if the server has exited for lack of it.
missing_tablespace() { sed -nE 's/.*FATAL: +directory "(.*)" does not exist$/\1/p' "$work/replay.log"; }

# check_end exits unless the replay has passed the commit of the last check. The new timeline begins where it ended.
check_end() {
  local histories=("$PGDATA"/pg_wal/*.history) history
  history=$(<"${histories[-1]}")
  local -A record=([segment]=${record[segment]} [confirmed]=${record[$1]} [segment_size]=${record[segment_size]})
  continues "$(basename "${histories[-1]}" .history)0000000000000000" 0/0 ||
    die "the replay has ended before the position that the last check recorded, so a WAL file is missing or damaged"
}

stop_replay() {
  kill -INT "$server_pid"
  wait "$server_pid" || die "the temporary server has failed to shut down"
  server_pid=''
  rm -f "$PGDATA/postmaster.opts" "$PGDATA/backup_label.old"
  [ ! -e "$PGDATA/$hidden_settings" ] || mv "$PGDATA/$hidden_settings" "$PGDATA/postgresql.auto.conf"
}

# disable_old_archiving keeps the copy from running an archive_command that the original's files have from before its archive block.
disable_old_archiving() {
  [ "$("$dir/postgres" -D "$PGDATA" -C archive_mode 2>/dev/null)" != off ] || return 0
  say "turning off the archive_mode of the backup's configuration"
  printf '\n%s\n' "archive_mode = 'off'" >>"$PGDATA/postgresql.auto.conf"
}

# recover_into DIR is the function for seed. Each tablespace goes to the subdirectory .supd-new of its location.
recover_into() {
  local -x PGDATA=$1
  local entry directory link mappings=() target=() required=position
  for entry in "${tablespaces[@]}"; do mappings+=("--tablespace-map=$entry/.supd-new"); done
  copy_backup "${mappings[@]}"
  supply_locale

  [ -z "$PROGRAM_RESTORE_TIME" ] || target=(-c "recovery_target_time=${PROGRAM_RESTORE_TIME%Z}+00")
  start_replay "${target[@]}"
  until await_replay; do
    directory=$(missing_tablespace)
    [[ -n $directory && ! -e $directory ]] || die "$(replay_failure)"
    writable "$directory"
    start_replay "${target[@]}"
  done

  # A failover may have discarded the check's commit, if no replica had it yet.
  [ "${last:0:8}" = "${record[segment]:0:8}" ] || required=confirmed
  [ -n "$PROGRAM_RESTORE_TIME" ] || check_end $required
  stop_replay
  disable_old_archiving

  for link in "$PGDATA"/pg_tblspc/*; do
    [ -L "$link" ] || continue
    directory=$(readlink "$link")
    ln -sfT "${directory%/.supd-new}" "$link"
  done
}

# discard_tablespaces removes what an interrupted replay has written to the volumes. It replays a tablespace that is newer
# than the backup directly into its location.
discard_tablespaces() {
  local link lifetime below
  for link in "$PGDATA"/.supd-new/pg_tblspc/*; do
    classify "$link"
    [[ ! -L $link || $lifetime != volume ]] || rm -rf --one-file-system "$link/PG_${record[version]}_"*
  done
}

# check_locations PATH... exits if a database has a tablespace in one of the directories. A host path can hold that of the
# archived set itself, and the replay would overwrite its tables.
check_locations() {
  local path
  for path; do
    ! holds "$path" "PG_${record[version]:-$REPLAY_VERSION}_*" ||
      die "$path on node $SUP_NODE already contains a tablespace, which the restore would overwrite. Mount a volume or an empty directory there"
  done
}

restore_data() {
  local last history label size backup_segment listed tablespaces=()
  local -x REPLAY_REPOSITORY=RESTORE
  find_programs
  choose_backup "$PROGRAM_RESTORE_TIME"
  listed=$(list_tablespaces)
  [ -z "$listed" ] || mapfile -t tablespaces <<<"$listed"

  with_volumes discard_tablespaces
  check_locations "${tablespaces[@]#*=}"

  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  rm -rf --one-file-system "$PGDATA/.supd-new"
  [ ${#tablespaces[@]} != 0 ] || need_space "$PGDATA" "$size" "the restore"
  seed "$PGDATA" PG_VERSION recover_into "${tablespaces[@]#*=}"
}

# log_in_to_copy sets the variables of libpq for the temporary server.
log_in_to_copy() {
  export PGHOST=$work PGPORT=5432 PGUSER=${POSTGRES_USER:-postgres} PGDATABASE=postgres
  override_session_defaults
  "$dir/psql" -XAtqw -c '' 2>/dev/null || PGUSER=supd_local
}

# roll_back_prepared ends the prepared transactions of the temporary server, whose locks would block pg_amcheck forever.
roll_back_prepared() {
  local database statement query="SELECT database, format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts"
  "$dir/psql" -XAtqw -z0 -c "$query" >"$work/prepared" || die "cannot list the prepared transactions of the restored database"
  while IFS= read -r -d '' database && IFS= read -r -d '' statement; do
    PGDATABASE=$database ask_server "$statement" >/dev/null
  done <"$work/prepared"
}

# suspect_backup MESSAGE fails the test, and asks for a new base backup.
suspect_backup() {
  tell needs=base
  die "$1"
}

test_restore() {
  local last history label size backup_segment checksums
  local -x REPLAY_REPOSITORY=ARCHIVE
  find_programs
  choose_backup checked
  need_space "$work" "$size" "the restore test"

  export PGDATA=$work/data
  (copy_backup "--tablespace-map-all=$work/tablespaces") || { tell needs=base && exit 1; }
  start_replay -c "recovery_target_lsn=${record[position]}"
  await_replay || suspect_backup "$(replay_failure)"

  log_in_to_copy
  if ((record[version] >= 14)); then
    roll_back_prepared
    [ -x "$dir/pg_amcheck" ] || missing pg_amcheck "postgresql-client-${record[version]}"
    "$dir/pg_amcheck" --all --install-missing --no-password || suspect_backup "pg_amcheck cannot verify the tables and indexes of the restored database"
  fi
  stop_replay

  checksums=$(control 'Data page checksum version')
  [ "$checksums" = 0 ] || "$dir/pg_checksums" --check -D "$PGDATA" || suspect_backup "the restored database has pages with wrong checksums"
  say "restored the backup $label and its WAL up to ${record[until]}"
}

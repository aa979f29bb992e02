# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh and program.sh
# The command program-upgrade does the work of supctl upgrade-database in one member. It prints its progress on standard
# output, and warnings on standard error. If it fails, the last line there is the reason, and earlier lines are details.
#
# The conversion uses the directory $converting in PGDATA. No server starts while that directory exists. It contains:
#
#   arguments   the old server's postmaster.opts, which pg_upgrade overwrites
#   unlogged    exists once the files of the unlogged tables have a second link
#   new         the new database, whose files replace those in PGDATA
#   converted   exists once pg_upgrade has succeeded, and holds the old version
#   old         the files that were replaced

# scratch holds the sockets and settings of the temporary servers, and the trial database of a check.
scratch=$run/upgrade
temporary_port=50432

# private_server lists the settings that keep a temporary server away from clients, replicas and the archive.
private_server=(-c listen_addresses= -c archive_mode=off -c ssl=off -c synchronous_standby_names= -c logging_collector=off
  -c log_destination=stderr -c huge_pages=off -c shared_buffers=32MB -c "external_pid_file=$scratch/external.pid")

fail() {
  echo "$*" >&2
  exit 1
}

caution() { echo "$*" >&2; }

# fail_with LOG MESSAGE is fail after the end of a program's output.
fail_with() {
  tail -n 40 "$1" >&2
  fail "$2"
}

# programs_of VERSION prints the directory of exactly that version's programs.
programs_of() {
  local directory
  directory=$(exact_tools "$1") || exit
  [ -x "$directory/pg_upgrade" ] || missing "pg_upgrade of PostgreSQL $1" "postgresql-$1"
  echo "$directory"
}

# read_arguments FILE sets arguments to those in a postmaster.opts, without the configuration files that the Program has generated.
read_arguments() {
  local line i words
  read -r line <"$1" || fail "cannot read the server's arguments from $1"
  arguments=()
  [[ $line = *' "'* ]] || return 0

  line=${line#* \"} line=${line%\"}
  mapfile -t words <<<"${line//\" \"/$'\n'}"
  for ((i = 0; i < ${#words[@]}; i++)); do
    if [[ ${words[i]} = -c && ${words[i + 1]} = "config_file=$run/"* ]]; then i=$((i + 1)); else arguments+=("${words[i]}"); fi
  done
}

# include_settings FILE adds the arguments that include a file with the set's declared settings, if it exists.
include_settings() {
  local own
  [ -s "$1" ] || return 0
  own=$(old_setting config_file)
  printf "include '%s'\n" "${own//\'/\'\'}" "${1//\'/\'\'}" >"$scratch/declared.conf"
  arguments+=(-c "config_file=$scratch/declared.conf")
}

old_setting() { "$dir/postgres" -C "$1" "${arguments[@]}" || fail "cannot read the server's configuration. Fix the error above, and try again"; }

# live SQL runs SQL on the running server.
live() { sql -c "$1" || fail "cannot query the database $PGDATABASE. Fix the error above, and try again"; }

log_in() {
  server_of "$PGDATA" >/dev/null || fail "no server is running in $PGDATA. If the server uses -D or data_directory, set PGDATA instead"
  use_server "$PGDATA" ||
    fail "cannot log in to the server. The upgrade needs a superuser's login over a Unix socket, without a password or with POSTGRES_PASSWORD"
}

statements=''

# alone PROGRAMS DIR QUERY ARG... prints the result of a query on a stopped database. The server first recovers from a crash.
# It runs the lines of the variable statements before the query.
alone() {
  rm -f "$scratch/result"
  "$1/postgres" --single -D "$2" "${private_server[@]}" -c exit_on_error=on "${@:4}" template1 \
    <<<"$statements"$'\n'"COPY (${3//$'\n'/ }) TO '$scratch/result'" &>"$scratch/single.log" || fail_with "$scratch/single.log" "cannot read the database in $2"
  cat "$scratch/result"
}

# identity is a query for the properties that initdb must repeat. The columns for other locale providers depend on the version.
identity="SELECT concat_ws('|', pg_encoding_to_char(encoding), datcollate, datctype, coalesce(d ->> 'datlocprovider', 'c'),
    coalesce(d ->> 'datlocale', d ->> 'daticulocale', ''), (SELECT rolname FROM pg_catalog.pg_roles WHERE oid = 10))
  FROM pg_catalog.pg_database t, to_jsonb(t) d WHERE datname = 'template0'"

# create_new DIR IDENTITY creates an empty database of the new version that matches the old one, and sets superuser.
create_new() {
  local encoding collate ctype provider locale checksums segment options PATH=$PATH
  IFS='|' read -r encoding collate ctype provider locale superuser <<<"$2"
  checksums=$(control 'Data page checksum version')
  segment=$(control 'Bytes per WAL segment')

  options=(--username "$superuser" --auth trust --encoding "$encoding" --lc-collate "$collate" --lc-ctype "$ctype" --wal-segsize $((segment >> 20)))
  case $provider in
  i) options+=(--locale-provider icu --icu-locale "$locale") ;;
  b) options+=(--locale-provider builtin --builtin-locale "$locale") ;;
  esac
  if [ "$checksums" != 0 ]; then
    options+=(--data-checksums)
  elif ((to >= 18)); then
    options+=(--no-data-checksums)
  fi

  echo "creating an empty database of version $to"
  if [ -n "$LOCPATH" ]; then list_supplied_locale; fi
  named "$new/initdb" --no-sync -D "$1" "${options[@]}" &>"$scratch/initdb.log" || fail_with "$scratch/initdb.log" "initdb of version $to failed"
}

# locks_needed prints the value of max_locks_per_transaction with which pg_upgrade can lock a whole database, as pg_dump does.
locks_needed() {
  local configured connections relations
  configured=$(control 'max_locks_per_xact setting')
  connections=$(control 'max_connections setting')
  relations=$(printf '%s\n' "$PGDATA"/{base,pg_tblspc/*/PG_"$from"_*}/[0-9]*/[0-9]* |
    awk -F / '$NF ~ /^[0-9]+$/ && ++count[$(NF - 1)] > most { most++ } END { print most + 0 }')
  echo $((2 * relations / connections > configured ? 2 * relations / connections : configured))
}

# write_settings writes the configuration of pg_upgrade's servers. It repeats only those of the user's settings that the data depends on.
write_settings() {
  local pair value slots=("$PGDATA"/pg_replslot/*)
  echo 'local all all trust' >"$scratch/hba.conf"
  {
    echo "hba_file = '$scratch/hba.conf'"
    echo "max_replication_slots = $((${#slots[@]} + 1000))"
    for pair in wal_level max_wal_senders max_connections max_worker_processes max_prepared_transactions:max_prepared_xacts; do
      value=$(control "${pair#*:} setting")
      echo "${pair%:*} = $value"
    done
    value=$(locks_needed)
    echo "max_locks_per_transaction = $value"
    value=$(old_setting shared_preload_libraries)
    echo "shared_preload_libraries = '${value//\'/\'\'}'"
  } >"$scratch/server.conf"
}

# run_pg_upgrade DIR ARG... runs pg_upgrade for the new database in a directory. If it fails, this prints its reports and exits.
run_pg_upgrade() {
  local file old_origins new_origins settings="${private_server[*]} -c config_file=$scratch/server.conf"
  old_origins=$(origin_limit "$PGDATA")
  new_origins=$(origin_limit "$1")
  cd "$scratch" || exit
  if named "$new/pg_upgrade" -b "$dir" -B "$new" -d "$PGDATA" -D "$1" -U "$superuser" -s "$scratch" -P $temporary_port \
    -o "$settings -c $old_origins" -O "$settings -c $new_origins" "${@:2}" 2>&1 | tee "$scratch/pg_upgrade.log" | sed -unE 's/^([A-Z].*[^ ]) +ok$/pg_upgrade: \1/p'; then
    return
  fi

  {
    grep -vE ' ok$|^-*$' "$scratch/pg_upgrade.log"
    for file in "$1"/pg_upgrade_output.d/*/*.txt; do printf '%s\n' "${file##*/}:" "$(head -n 30 "$file")"; done
    grep -rhsE -m 5 'ERROR:|FATAL:' "$1/pg_upgrade_output.d" || true # the logs may have no such line
  } >&2
  fail "pg_upgrade failed for the reason above"
}

# stop_server DIR SIGNAL stops a temporary server, if one is running.
stop_server() {
  local pid deadline=$((SECONDS + 600))
  pid=$(server_of "$1") || return 0
  kill "-$2" "$pid" || caution "the temporary server in $1 has already exited"
  while [ "/proc/$pid/cwd" -ef "$1" ]; do
    ((SECONDS < deadline)) || fail "the temporary server in $1 (process $pid) has not exited within 10 minutes"
    sleep 0.1
  done
}

# claim_scratch waits until no other check uses the scratch directory, and empties it.
claim_scratch() {
  local lock
  exec {lock}>"$run/upgrade.lock"
  flock -w 600 "$lock" || fail "another check of an upgrade has been running in this member for 10 minutes"
  rm -rf "$scratch"
  mkdir -m 0700 "$scratch"
  trap 'exit 129' HUP INT TERM
}

# check_place WHAT PATH refuses data that the snapshot would not include. pg_upgrade changes it in place.
check_place() {
  local lifetime below
  classify "$2"
  [ "$lifetime" = volume ] ||
    fail "$1 is in $(realpath -m -- "$2"), outside the set's volumes, so the snapshot could not undo the upgrade. Move it into a volume"
}

check_places() {
  local link
  check_place "the data directory" "$PGDATA"
  check_place "the write-ahead log" "$PGDATA/pg_wal"
  for link in "$PGDATA"/pg_tblspc/*; do check_place "a tablespace" "$link"; done
}

check_layout() {
  local name
  with_volumes check_places
  for name in base global; do
    if [ -L "$PGDATA/$name" ] || mounted "$PGDATA/$name"; then
      fail "$PGDATA/$name is a link or a mount point, so pg_upgrade cannot link its files. Migrate to a new set instead"
    fi
  done
}

# check_settings starts the trial database with the user's configuration, which also loads shared_preload_libraries.
check_settings() {
  local name value options=("${arguments[@]}")
  echo "trying the configuration with version $to"
  for name in config_file hba_file ident_file; do
    value=$(old_setting "$name")
    options+=(-c "$name=$value")
  done
  options+=("${private_server[@]}" -D "$scratch/trial" -c "data_directory=$scratch/trial" -k "$scratch" -p "$temporary_port" -c fsync=off)

  [ ! -e "$PGDATA/postgresql.auto.conf" ] || cp "$PGDATA/postgresql.auto.conf" "$scratch/trial"
  if ! "$new/pg_ctl" -s -w -t 600 -D "$scratch/trial" -l "$scratch/trial.log" -o "${options[*]@Q}" start 2>/dev/null; then
    fail_with "$scratch/trial.log" "version $to does not start with this configuration. Change the settings above, or install the missing libraries"
  fi
  stop_server "$scratch/trial" INT
  : >"$scratch/trial/postgresql.auto.conf"
}

# each_database SQL runs SQL in every database that accepts connections.
each_database() {
  local databases database
  databases=$(live 'SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND datconnlimit <> -2') || exit
  while IFS= read -r database; do PGDATABASE=$database live "$1"; done <<<"$databases"
}

check_extensions() {
  local available used name database
  echo "checking the extensions"
  available=$(alone "$new" "$scratch/trial" 'SELECT name FROM pg_available_extensions')
  used=$(each_database "SELECT extname, current_database() FROM pg_catalog.pg_extension")
  while IFS='|' read -r name database; do
    [[ -z $name ]] || matches -xF -- "$name" <<<"$available" ||
      fail "database $database uses the extension $name, which PostgreSQL $to on node $SUP_NODE does not have. Install it for version $to, or drop it"
  done <<<"$used"
}

# collation_probes is a query for statements that repeat each versioned collation of a database or of its indexes, and note
# those whose version differs. The columns for the locale depend on the version of PostgreSQL.
collation_probes="SELECT translate(format('CREATE COLLATION probe (provider = %s, locale = %L);
    INSERT INTO changed SELECT %L FROM pg_collation WHERE collname = ''probe'' AND collversion <> %L; DROP COLLATION probe;',
    CASE provider WHEN 'i' THEN 'icu' ELSE 'libc' END, locale, name, version), E'\n', ' ')
  FROM (
    SELECT d ->> 'datlocprovider', coalesce(d ->> 'datlocale', d ->> 'daticulocale', d ->> 'datcollate'), d ->> 'datcollversion', 'database ' || datname
      FROM pg_catalog.pg_database t, to_jsonb(t) d WHERE datname = current_database()
    UNION SELECT collprovider::text, coalesce(c ->> 'colllocale', c ->> 'colliculocale', c ->> 'collcollate'), collversion,
        format('collation %I in database %s', collname, current_database())
      FROM pg_catalog.pg_collation t, to_jsonb(t) c WHERE t.oid IN (SELECT unnest(indcollation::oid[]) FROM pg_catalog.pg_index)
  ) used (provider, locale, version, name) WHERE provider IN ('c', 'i') AND version IS NOT NULL"

# check_collations warns if the new version's libraries may sort text differently. A locale that the trial database's
# encoding does not support cannot be compared.
check_collations() {
  local statements changed
  echo "comparing the collations"
  statements=$(each_database "$collation_probes")
  statements=$'CREATE TEMPORARY TABLE changed (name text)\n'$statements
  changed=$(alone "$new" "$scratch/trial" 'SELECT name FROM changed' -c exit_on_error=off)
  [ -z "$changed" ] || caution "PostgreSQL $to has another version of the sort order of ${changed//$'\n'/, }." \
    "Indexes on text can return wrong results after the upgrade, until you rebuild them with REINDEX DATABASE"
}

# check_archiver has pgBackRest read the trial database. Its version number would not show which versions a distribution's build supports.
check_archiver() {
  local program
  [ -n "$PROGRAM_ARCHIVE_LOCATION" ] || return 0
  echo "checking pgBackRest"
  program=$(PROGRAM_PACKAGES=pgbackrest system pgbackrest)
  env -i "$program" stanza-create --no-config --no-online --stanza=trial "--pg1-path=$scratch/trial" "--repo1-path=$scratch/repository" \
    "--lock-path=$scratch/locks" --log-level-file=off &>"$scratch/archiver.log" ||
    fail_with "$scratch/archiver.log" \
      "$("$program" version) on node $SUP_NODE does not support PostgreSQL $to, so the set could not archive. Install a newer pgBackRest"
}

# check_slots refuses the replication slots whose consumers would miss changes, and warns about those that must be created again.
check_slots() {
  local names query="SELECT string_agg(slot_name, ', ') FROM pg_catalog.pg_replication_slots WHERE NOT temporary"
  if ((from < 17)); then
    names=$(live "$query AND slot_type = 'logical'")
    [ -z "$names" ] || fail "pg_upgrade cannot keep the logical replication slots of version $from ($names)." \
      "Stop the writes, let the slots' consumers catch up, and drop the slots. Create them again after the upgrade"

    names=$(live "SELECT string_agg(subname, ', ') FROM pg_catalog.pg_subscription")
    [ -z "$names" ] || caution "the upgrade disables the subscriptions ($names), and does not keep their positions. Create them again afterward"
  else
    names=$(live "$query AND slot_type = 'logical' AND NOT active")
    [ -z "$names" ] || fail "pg_upgrade keeps a logical replication slot only if all of its changes were consumed." \
      "Connect the consumers of these slots, or drop the slots: $names"
  fi

  names=$(live "$query AND slot_type = 'physical' AND slot_name !~ '^supd_'")
  [ -z "$names" ] || caution "the upgrade drops the physical replication slots ($names). Their standbys need a new copy of the database"
}

# check_own_archive warns about an archive that supd does not manage. Its timelines and backups belong to the old database.
check_own_archive() {
  local mode
  [ -z "$PROGRAM_ARCHIVE_LOCATION" ] || return 0
  mode=$(old_setting archive_mode)
  [ "$mode" = off ] || caution "the upgrade creates a new database, which cannot continue the WAL archive of your archive_command." \
    "Give it a new location and take a base backup right after the upgrade. Otherwise, archiving can fail until the disk is full"
}

# check_space estimates what the conversion writes: an empty database, and a dump, a copy and the WAL of the catalogs. It sets needed.
check_space() {
  local sizes size free
  sizes=$(each_database "SELECT sum(pg_total_relation_size(oid)) FROM pg_catalog.pg_class
    WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND NOT relisshared AND relname <> 'pg_largeobject'")
  needed=$(du -sb "$scratch/trial" | cut -f 1)
  for size in $sizes; do needed=$((needed + 3 * size)); done

  free=$(($(stat -f -c '%a * %S' "$PGDATA")))
  ((free >= needed)) ||
    fail "the conversion needs about $((needed >> 20)) MiB in $PGDATA, but only $((free >> 20)) MiB are free. Free up space, or enlarge the volume"
}

# is_dumpable is a query for whether pg_dump is harmless to the running server. It locks all tables of a database at once,
# and keeps each large object's description in memory.
is_dumpable="SELECT (SELECT count(*) FROM pg_catalog.pg_largeobject_metadata) <= 100000 AND count(*) <=
    current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int / 2
  FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p') AND oid >= 16384"

skip_schema() { caution "the schema was not tried with version $to, because $1. The conversion can still fail, so try it on a copy first"; }

# check_schema loads the schema into the trial database as pg_upgrade would. Its --check misses objects that depend on a removed one.
check_schema() {
  local dumpable free options=(-b "${private_server[@]}" -c "config_file=$scratch/server.conf" -k "$scratch" -p "$temporary_port" -c fsync=off)
  echo "trying the schema with version $to"
  dumpable=$(each_database "$is_dumpable")
  free=$(($(stat -f -c '%a * %S' "$scratch")))

  if [[ $dumpable = *f* ]]; then
    skip_schema "a database has too many tables or large objects"
  elif ((free < needed)); then
    skip_schema "that needs $((needed >> 20)) MiB in $scratch"
  elif ! "$new/pg_dumpall" -w -U "$superuser" --schema-only --binary-upgrade --quote-all-identifiers --no-tablespaces --no-subscriptions \
    --no-role-passwords --lock-wait-timeout=30s -f "$scratch/schema.sql" 2>"$scratch/dump.log"; then
    skip_schema "pg_dumpall failed ($(head -n 1 "$scratch/dump.log"))"
  else
    "$new/pg_ctl" -s -w -t 600 -D "$scratch/trial" -l "$scratch/trial.log" -o "${options[*]@Q}" start ||
      fail_with "$scratch/trial.log" "cannot start the trial database of version $to"
    load_schema
  fi
}

# load_schema reports the first error with its database and object, which it finds in the dump's comments.
load_schema() {
  local line
  "$new/psql" -Xqw -h "$scratch" -p "$temporary_port" -U "$superuser" -d template1 -v ON_ERROR_STOP=1 -v VERBOSITY=terse \
    -f "$scratch/schema.sql" >/dev/null 2>"$scratch/schema.log" && return

  line=$(sed -nE 's/^psql:[^:]*:([0-9]+): .*/\1/p' "$scratch/schema.log" | tail -n 1)
  awk -v last="${line:-0}" 'NR > last { exit } /^-- Database ".*" dump$/ { database = $0; object = "" } /^-- (Name: |User Config )/ { object = $0 }
    END { if (database) print database; if (object) print object }' "$scratch/schema.sql" | sed 's/^-- //; s/" dump$/"/' >&2
  tail -n 1 "$scratch/schema.log" | sed -E 's/^psql:[^:]*:[0-9]+: //' >&2
  fail "version $to cannot load the schema. Check that its latest minor release is installed." \
    "If the error remains, change or drop the object above, and create it again after the upgrade"
}

# check examines a running member without changing its data.
check() {
  local arguments superuser properties standby needed
  log_in
  standby=$(live 'SELECT pg_is_in_recovery()')
  [[ $standby = f || -e $bin/replication.sh ]] ||
    fail "the server is a standby, and supd can rebuild standbys only in a set with failover. Scale the set down to its primary first"
  check_layout
  read_arguments "$PGDATA/postmaster.opts"

  claim_scratch
  trap 'stop_server "$scratch/trial" QUIT; rm -rf "$scratch"' EXIT
  include_settings "$run/settings.conf"
  properties=$(live "$identity")
  create_new "$scratch/trial" "$properties"
  check_archiver
  check_settings
  check_extensions
  check_collations
  [ "$standby" = f ] || return 0

  check_slots
  check_own_archive
  check_space
  write_settings
  run_pg_upgrade "$scratch/trial" --check -p "$PGPORT"
  check_schema
}

# An interruption kills pg_upgrade's old server, and crash recovery then empties the unlogged tables. A second link keeps their files.
spare=pgsql_tmp.upgrade

link_unlogged() {
  local init
  for init in "$PGDATA"/{base,pg_tblspc/*/PG_"$from"_*}/[0-9]*/[0-9]*_init; do
    mkdir -p "${init%/*}/$spare"
    ln -f -t "${init%/*}/$spare" "${init%_init}"{,.[0-9]*,_[fv]*}
  done
  sync_data
  touch "$work/unlogged"
  sync -d "$work"
}

return_unlogged() {
  local file
  for file in "$PGDATA"/{base,pg_tblspc/*/PG_"$from"_*}/[0-9]*/"$spare"/*; do
    [ "$file" -ef "${file%/*/*}/${file##*/}" ] || ln -f "$file" "${file%/*/*}"
  done
}

sync_data() { sync -f "$PGDATA" "$PGDATA/pg_wal/" "$PGDATA"/pg_tblspc/*/; }

# undo_attempt returns to the state before pg_upgrade. That is safe because no client has used the new database.
undo_attempt() {
  local link
  stop_server "$work/new" QUIT
  stop_server "$PGDATA" INT
  rm -f "$PGDATA/postmaster.pid"
  [ -e "$PGDATA/global/pg_control" ] || mv "$PGDATA/global/pg_control.old" "$PGDATA/global/pg_control"

  for link in "$PGDATA"/pg_tblspc/*; do rm -rf "$link/PG_${to}_"*; done
  rm -rf "$work/new"
}

# build_new runs pg_upgrade, which links the old tables into the new database.
build_new() {
  local arguments superuser properties state origins
  mkdir -p "$work"
  if [ ! -e "$work/arguments" ]; then
    save "$work/arguments" <"$PGDATA/postmaster.opts"
    sync -d "$work" "$PGDATA"
  fi
  read_arguments "$work/arguments"
  supply_locale "${arguments[@]}"
  include_settings "$PGDATA/supd-settings.conf" # those of the last start
  undo_attempt
  [[ ! -e $PGDATA/standby.signal && ! -e $PGDATA/recovery.signal ]] || fail "$PGDATA belongs to a standby, which pg_upgrade cannot convert"

  state=$(control 'Database cluster state')
  if [[ $state = 'shut down' && ! -e $work/unlogged ]]; then link_unlogged; fi
  [ "$state" = 'shut down' ] || echo "recovering the old database"
  write_settings
  origins=$(origin_limit "$PGDATA")
  properties=$(alone "$dir" "$PGDATA" "$identity" -c "config_file=$scratch/server.conf" -c "$origins")
  [ ! -e "$work/unlogged" ] || return_unlogged

  create_new "$work/new" "$properties"
  trap 'stop_server "$work/new" QUIT; stop_server "$PGDATA" INT' EXIT
  run_pg_upgrade "$work/new" --link -p $temporary_port
  trap - EXIT

  sync_data
  save "$work/converted" <<<"$from"
  sync -d "$work"
}

# install_entry NAME moves a file or directory of the new database into PGDATA. A link or a mount point stays, and gets the new content.
install_entry() {
  local source=$work/new/$1 target=$PGDATA/$1 file
  if [ -d "$source" ] && { [ -L "$target" ] || mounted "$target"; }; then
    for file in "$target"/*; do [ "${file##*/}" = lost+found ] || rm -rf --one-file-system "$file"; done
    for file in "$source"/*; do cp -a "$file" "$target/"; done
    sync -f "$target/"
    mv -T "$source" "$work/old/$1"
    return
  fi

  [ ! -d "$target" ] || mv -T "$target" "$work/old/$1"
  mv -T "$source" "$target"
}

# install_new replaces the old database with the new one. The configuration files stay, as do all files that PostgreSQL did not create.
install_new() {
  local file link previous
  echo "replacing the old database"
  previous=$(<"$work/converted")
  mkdir -p "$work/old"
  for file in "$work"/new/*; do
    has '.*\.conf|postmaster\.opts|pg_upgrade_output\.d' "${file##*/}" || install_entry "${file##*/}"
  done
  sync_data

  for link in "$PGDATA"/pg_tblspc/*; do rm -rf "$link/PG_${previous}_"*; done
}

# convert upgrades the data of a stopped member. It continues after an interruption at any point.
convert() {
  local work=$PGDATA/$converting
  [[ $from != "$to" || -e $work ]] || return 0
  [ "$SUP_UPGRADE_TO" = "$to" ] || fail "the set is not ready for the conversion. Run: $supctl upgrade-database $SUP_SET --to $to"
  claim_scratch

  if [[ $from != "$to" && ! -e $work/converted ]]; then
    dir=$(programs_of "$from")
    new=$(programs_of "$to")
    build_new
  fi
  [ ! -e "$work/converted" ] || install_new
  rm -rf --one-file-system "$work" "$scratch"
  sync_data
}

# analyze_partitioned covers the partitioned tables, which both vacuumdb and autovacuum leave out.
analyze_partitioned() {
  each_database "DO \$\$ DECLARE parent regclass; BEGIN
    FOR parent IN SELECT oid FROM pg_catalog.pg_class WHERE relkind = 'p' AND NOT relispartition AND relpersistence <> 't' LOOP
      EXECUTE 'ANALYZE ' || parent;
      COMMIT;
    END LOOP; END \$\$" >/dev/null
}

# analyze gathers the planner's statistics, which pg_upgrade keeps only from version 18 on.
analyze() {
  local options=(--all --analyze-in-stages) outdated
  ((from < 18)) || options+=(--missing-stats-only)
  log_in
  "$dir/vacuumdb" -w "${options[@]}"
  ((from >= 18)) || analyze_partitioned

  outdated=$(each_database "SELECT name || ' in database ' || current_database() FROM pg_catalog.pg_available_extensions
    WHERE installed_version <> default_version")
  [ -z "$outdated" ] || caution "these extensions have newer versions, which ALTER EXTENSION ... UPDATE installs: ${outdated//$'\n'/, }"
}

program_upgrade() {
  local from to=$2 dir new # dir has the programs of the old version
  shopt -s inherit_errexit
  has 'version|analyze|(check|convert) [1-9][0-9]*' "$*" || fail "usage: program-upgrade version | check VERSION | convert VERSION | analyze"
  from_file POSTGRES_USER POSTGRES_PASSWORD
  leave_root postgres /var/lib/postgresql -- "$0" "$@"
  [ -s "$PGDATA/PG_VERSION" ] || fail "$PGDATA contains no database. If the server uses -D or data_directory, set PGDATA instead"
  from=$(<"$PGDATA/PG_VERSION")
  override_defaults "$from"
  PGOPTIONS+=' -c default_transaction_read_only=off'

  case $1 in
  version) echo "$from" ;;
  convert) convert ;;
  analyze)
    dir=$(tools)
    analyze
    ;;
  check)
    dir=$(programs_of "$from")
    new=$(programs_of "$to")
    check
    ;;
  esac
}

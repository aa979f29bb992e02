# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, program.sh and the other archive scripts
# PostgreSQL's base backups and checks, with pgBackRest. Each lineage is a repository of pgBackRest. The record adds these keys:
#
#   version, segment_size   of the database
#   segment, position       the WAL file and the location of the last check's commit
#   confirmed               the location up to which no failover can discard the WAL

archive_callbacks='push_with_pgbackrest|fetch_segment' # pgBackRest looks for its name in archive_command
stanza=db
# patience is the number of seconds for which pgBackRest retries a request.
patience=15
# not_found is the status of call_pgbackrest for a file that does not exist. pgBackRest's own is 1, which die uses too.
not_found=2

prepare_archive() {
  from_file POSTGRES_USER POSTGRES_PASSWORD
  leave_root postgres /var/lib/postgresql "$PGDATA" -- "$0" "$@"
  unset PGHOST PGHOSTADDR PGSERVICE "${!PGBACKREST_@}"
}

# repository_settings PATH exports pgBackRest's settings for a directory below the set's part of the repository. They are
# variables, because other users can see arguments.
repository_settings() {
  export PGBACKREST_REPO1_PATH=$location$1
  [ -n "$bucket" ] || return 0

  [[ $endpoint != http://* ]] || die "pgBackRest requires HTTPS. Change the key endpoint of the secret"
  local address=${endpoint#https://} style=path
  address=${address%/}
  [[ $address != *.amazonaws.com || $bucket = *.* ]] || style=host
  export PGBACKREST_REPO1_TYPE=s3 PGBACKREST_REPO1_PATH=$prefix$1 PGBACKREST_REPO1_S3_BUCKET=$bucket PGBACKREST_REPO1_S3_REGION=$region
  export PGBACKREST_REPO1_S3_ENDPOINT=$address PGBACKREST_REPO1_S3_URI_STYLE=$style
  export PGBACKREST_REPO1_S3_KEY=$access_key PGBACKREST_REPO1_S3_KEY_SECRET=$secret_key
  [ -z "$ca" ] || export PGBACKREST_REPO1_STORAGE_CA_FILE=$ca
}

unreachable() {
  local advice='Check its mount'
  [ -z "$bucket" ] || advice='Check the network, and the key endpoint of the secret'
  echo "node $SUP_NODE cannot reach the repository. $advice"
}

# explain_failure reads pgBackRest's messages, and prints the cause of its failure.
explain_failure() {
  local messages first
  messages=$(sed -n '/ERROR: /,$p')
  first=${messages%%$'\n'*} first=${first#*ERROR: } first=${first#\[*\]: }
  case $messages in
  *NoSuchBucket*) echo "the bucket $bucket does not exist. Create it" ;;
  *'failed with 403'* | *'failed with 401'*) echo "S3 has refused access. Check the keys access-key, secret-key and region of the secret" ;;
  *certificate* | *'unable to find hostname'*)
    echo "the certificate of S3 is not valid for the endpoint. Use a host name as the key endpoint of the secret, and put a private CA into its key ca"
    ;;
  *"unable to connect to '"* | *'unable to get address'* | *'timeout connecting'* | *'timeout after'* | *'unexpected eof'*)
    unreachable
    ;;
  *CryptoError* | *'[095]'* | *'is or was the repo encrypted'*)
    echo "a file of the archive cannot be decrypted. It is damaged, or the key passphrase of the secret differs from the one that wrote it"
    ;;
  *'Permission denied'*) echo "user $USER on node $SUP_NODE lacks a permission, and must have the same ID on all nodes: $first" ;;
  *) echo "pgBackRest has failed: ${first:-it was interrupted}" ;;
  esac
}

while_running() { wait "$1"; } # a hook that waits for pgBackRest's process

# call_pgbackrest PATH ARG... runs pgBackRest for a directory of repository_settings. It exits with a problem and
# pgBackRest's status, unless that status is 0 or matches the pattern in tolerated.
call_pgbackrest() (
  local program errors status=0
  program=$(type -P pgbackrest) || missing pgBackRest pgbackrest
  repository_settings "$1"
  errors=$(mktemp "$run/pgbackrest.XXXXXX") || die "cannot create a file in $run"
  trap 'rm -f "$errors"' EXIT

  export PGBACKREST_LOG_LEVEL_FILE=off PGBACKREST_LOG_LEVEL_CONSOLE=${verbosity:-off} PGBACKREST_LOG_LEVEL_STDERR=warn PGBACKREST_LOG_TIMESTAMP=n
  export PGBACKREST_LOCK_PATH=$run/pgbackrest PGBACKREST_SPOOL_PATH=$run/pgbackrest PGBACKREST_IO_TIMEOUT=$patience PGBACKREST_COMPRESS_TYPE=zst
  ${time_limit:+timeout --foreground -k 1 "$time_limit"} "$program" --no-config "${@:2}" <&0 2>"$errors" &
  while_running $! || status=$?
  [ $status != 1 ] || status=$not_found

  cat "$errors" >&2
  [[ -z $time_limit || $status != 124 ]] || die "$(unreachable)"
  has "0${tolerated:+|$tolerated}" $status || complain "$(explain_failure <"$errors")"
  exit $status
)

# backrest COMMAND ARG... runs pgBackRest for the lineage.
backrest() {
  local -x PGBACKREST_STANZA=$stanza
  [ -z "$passphrase" ] || local -x PGBACKREST_REPO1_CIPHER_TYPE=aes-256-cbc PGBACKREST_REPO1_CIPHER_PASS=$passphrase
  call_pgbackrest "/$lineage" "$@"
}

# get_file COMMAND... runs repo-get, and prints nothing for a file that does not exist.
get_file() { tolerated=$not_found "$@" --ignore-missing || [ $? = $not_found ]; }

# Each command begins with one of the next two requests. They have a time limit, because pgBackRest's retries can take minutes.
# The record is not encrypted, so that a restore can tell a wrong passphrase from a wrong name.
list_lineages() { patience=5 time_limit=25 call_pgbackrest '' repo-ls; }
read_record() { patience=5 time_limit=25 get_file call_pgbackrest '' repo-get "$1/$record_file"; }
write_record() { call_pgbackrest '' repo-put "$1/$record_file"; }

# remove_lineage removes the record first, so that no restore selects a part of the lineage.
remove_lineage() {
  call_pgbackrest '' repo-rm "$1/$record_file"
  call_pgbackrest '' repo-rm --recurse "$1"
}

# list_backups prints LABEL, TYPE, the first WAL file, the last location, the time from which it can be restored in seconds,
# and the size of the database. The oldest backup comes first.
list_backups() {
  get_file backrest repo-get "backup/$stanza/backup.info" | awk '
    function field(name,  rest) {
      rest = substr($0, index($0, "\"backup-" name "\":") + length(name) + 10)
      sub(/^"/, "", rest); sub(/[",}].*/, "", rest)
      return rest
    }
    /^\[/ { current = $0 == "[backup:current]" }
    current && /=/ { printf "%s %s %s %s %.0f %s\n", substr($0, 1, index($0, "=") - 1), field("type"), field("archive-start"),
      field("lsn-stop"), field("timestamp-stop") + 1, field("info-size") }'
}

wal_directory() { echo "archive/$stanza/${record[version]}-1"; }

# wal_names reads a listing of the repository, and prints the names of the complete WAL files and history files.
wal_names() { sed -nE 's#^(.*/)?([0-9A-F]{24})-[0-9a-f]{40}(\.[a-z0-9]+)?$#\2#p; /^[0-9A-F]{8}\.history$/p'; }

list_wal() { backrest repo-ls --recurse "$(wal_directory)" | wal_names; }

# wal_functions is a part of awk programs. It reads the variable history, which is the history file of the timeline.
# shellcheck disable=SC2016 # awk expands these
wal_functions='
  function hex(text,  i, n) { for (i = 1; i <= length(text); i++) n = n * 16 + index("0123456789ABCDEF", substr(text, i, 1)) - 1; return n }
  function lsn(text,  part) { split(text, part, "/"); return hex(part[1]) * 4294967296 + hex(part[2]) }
  function number(name) { return hex(substr(name, 9, 8)) * per_log + hex(substr(name, 17, 8)) }
  function name_of(n,  i, owner) {
    owner = timeline
    for (i = ancestors; i > 0 && n < int(fork[ancestor[i]] / size); i--) owner = ancestor[i]
    return sprintf("%08X%08X%08X", owner, int(n / per_log), n % per_log)
  }
  function in_history(t, position) { return t == timeline || (t in fork && position <= fork[t]) }
  BEGIN {
    size = ENVIRON["size"]; per_log = 4294967296 / size; last = ENVIRON["last"]; timeline = hex(substr(last, 1, 8))
    count = split(ENVIRON["history"], lines, "\n")
    for (i = 1; i <= count; i++) if (split(lines[i], word, " ") >= 2 && word[1] ~ /^[0-9]+$/) {
      ancestor[++ancestors] = word[1] + 0; fork[word[1] + 0] = lsn(word[2])
    }
  }'

# with_history LAST PROGRAM runs an awk program for the history that ends in the WAL file LAST.
with_history() { size=${record[segment_size]} last=$1 history=$history awk "$wal_functions $2"; }

# judge_backups LAST reads the output of list_wal, followed by that of list_backups. It prints each backup of the history
# with a prefix: "-" if the WAL is complete from there to LAST, and otherwise the name of the last missing file.
judge_backups() {
  # shellcheck disable=SC2016
  with_history "$1" '
    NF == 1 { archived[$1] }
    NF > 1 && in_history(hex(substr($3, 1, 8)), lsn($4)) {
      if (!walked++) for (hole = number(last); hole >= 0 && name_of(hole) in archived; hole--);
      print (number($3) > hole ? "-" : name_of(hole)), $0
    }'
}

# continues LAST POSITION succeeds if the history that has reached POSITION includes everything that the record has confirmed.
continues() {
  local verdict
  # shellcheck disable=SC2016
  verdict=$(with_history "$1" '{ t = hex(substr($1, 1, 8)); print (in_history(t, lsn($2)) && (t != timeline || lsn($2) <= lsn($3))) }' \
    <<<"${record[segment]} ${record[confirmed]} $2") || die "cannot compare the database with its archive"
  [ "$verdict" = 1 ]
}

# find_login sets the variables of libpq for the running server's socket.
find_login() {
  local lock
  [ -e "$PGDATA/postmaster.pid" ] || die "the server is not running"
  mapfile -t lock <"$PGDATA/postmaster.pid"
  [ -n "${lock[4]}" ] || die "an archive requires a Unix socket. Remove the setting unix_socket_directories"

  export PGHOST=${lock[4]} PGPORT=${lock[3]} PGUSER=${POSTGRES_USER:-postgres} PGPASSWORD=$POSTGRES_PASSWORD PGDATABASE=postgres
  [ ! -e "$run/use-local-account" ] || PGUSER=supd_local
  override_session_defaults
}

override_session_defaults() {
  export PGCONNECT_TIMEOUT=10 PGOPTIONS='-c statement_timeout=0 -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 -c role=none'
  PGOPTIONS+=' -c search_path=pg_catalog -c default_transaction_read_only=off -c synchronous_commit=local'
  ((${record[version]:-$(<"$PGDATA/PG_VERSION")} < 14)) || PGOPTIONS+=' -c idle_session_timeout=0'
}

# ask_server SQL... prints the result of each statement, which is a transaction of its own.
ask_server() {
  local statement arguments=() output
  for statement; do arguments+=(-c "$statement"); done
  output=$("$dir/psql" -XAtqw -F ' ' -v ON_ERROR_STOP=1 -v VERBOSITY=terse "${arguments[@]}" 2>&1) || die "cannot query the server: ${output##*$'\n'}"
  echo "$output"
}

# read_history SEGMENT sets history and history_file for the timeline of one of the server's WAL files.
read_history() {
  history='' history_file=${1:0:8}.history
  [ ! -e "$PGDATA/pg_wal/$history_file" ] || history=$(<"$PGDATA/pg_wal/$history_file")
}

# open_lineage connects to the primary, and loads the record. It asks for a new lineage if the database does not continue
# this one. It sets database, segment, segment_size and history from the server.
open_lineage() {
  local row position conflict=''
  dir=$(tools)
  find_login
  load_record "$lineage"
  row=$(ask_server "SELECT system_identifier, pg_walfile_name(pg_current_wal_insert_lsn()), pg_current_wal_insert_lsn(),
    pg_size_bytes(current_setting('wal_segment_size')) FROM pg_control_system()") || exit
  read -r database segment position segment_size <<<"$row"
  read_history "$segment"
  [ -n "${record[database]}" ] || return 0

  [ ! -e "$run/archive-conflict" ] || conflict=$(<"$run/archive-conflict")
  if [[ $conflict = "$lineage" || $database != "${record[database]}" ]] || ! continues "$segment" "$position"; then
    tell needs=lineage
    die "the database does not continue the history in lineage $lineage"
  fi
}

push_history() { [ -z "$history" ] || backrest archive-push --pg1-path="$PGDATA" "$PGDATA/pg_wal/$history_file"; }

# backup_type NOW reads the output of list_backups, and prints the type of the next one.
backup_type() {
  local week=$((7 * 86400)) margin=3600
  awk -v due=$(($1 + margin - (SUP_ARCHIVE_KEEP < week ? SUP_ARCHIVE_KEEP : week))) -v suspect="$SUP_ARCHIVE_SUSPECT" \
    '$2 == "full" { full = $5 } END { print (full > due && suspect != "true" ? "diff" : "full") }'
}

base() {
  local database segment segment_size history history_file type connection
  open_lineage
  connection=(--pg1-path="$PGDATA" --pg1-socket-path="$PGHOST" --pg1-port="$PGPORT" --pg1-user="$PGUSER")

  if [ -z "${record[database]}" ]; then # replicas need not keep the WAL up to this segment
    backrest stanza-create "${connection[@]}"
    record=([database]=$database [version]=$(<"$PGDATA/PG_VERSION") [segment_size]=$segment_size [segment]=$segment [confirmed]=0/0)
    store_record
  fi
  push_history

  type=$(list_backups | backup_type "$EPOCHSECONDS")
  patience=60 verbosity=info backrest backup "${connection[@]}" --type="$type" --start-fast --process-max=2 --repo1-bundle \
    --no-archive-mode-check --archive-timeout=120 --exclude=lost+found --exclude=.supd-probe \
    --repo1-retention-full-type=time --repo1-retention-full=$(((SUP_ARCHIVE_KEEP + 86399) / 86400))
}

# commit_marker commits a transaction, because a restore can stop only at a commit after its time. It then completes the WAL
# file, and sets until, position, segment and confirmed.
commit_marker() {
  local rows
  rows=$(ask_server "SELECT to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.US\"Z\"'), pg_current_wal_insert_lsn(),
      txid_current() FROM pg_sleep(least(2, $1 - extract(epoch FROM clock_timestamp())))" \
    'SELECT pg_walfile_name(pg_switch_wal())' \
    "SELECT CASE WHEN current_setting('synchronous_standby_names') = '' THEN pg_current_wal_flush_lsn() ELSE coalesce(max(flush_lsn), '0/0') END
      FROM pg_stat_replication WHERE sync_state <> 'async'") || exit
  { read -r until position _ && read -r segment && read -r confirmed; } <<<"$rows"
}

is_pushed() { [ ! -e "$PGDATA/pg_wal/archive_status/$segment.ready" ]; }

await_push() {
  local waiting cause='the repository is slower than the database'
  ! retry 30 is_pushed || return 0
  waiting=("$PGDATA"/pg_wal/archive_status/*.ready)
  [ ! -s "$run/archive-error" ] || cause=$(<"$run/archive-error")
  die "${#waiting[@]} WAL files are waiting to be archived: $cause"
}

check() {
  local database segment segment_size history history_file until position confirmed backups newest wal judged from gaps hole
  open_lineage
  backups=$(list_backups)
  if [[ -z ${record[database]} || -z $backups ]]; then
    tell needs=base
    die "node $SUP_NODE finds no base backup in lineage $lineage. The backups were deleted, or a directory is not shared by all nodes"
  fi

  newest=$(awk 'END { print $5 }' <<<"$backups")
  commit_marker "$newest"
  await_push
  wal=$(list_wal)
  [[ $wal = *"$history_file"* ]] || push_history

  judged=$(printf '%s\n' "$wal" "$backups" | judge_backups "$segment")
  from=$(awk '$1 == "-" { print $6; exit }' <<<"$judged")
  gaps=$(awk 'NF && $1 != "-" { n++ } END { print n + 0 }' <<<"$judged")
  if [ -z "$from" ]; then
    hole=${judged%% *}
    tell needs=base "gaps=$gaps"
    [ -n "$hole" ] || die "no base backup belongs to the database's present history. supd takes a new one"
    die "the archive has a gap: the WAL file $hole is missing, so later times cannot be restored. supd takes a new base backup"
  fi

  from=$(timestamp "$from")
  [[ ! $until < $from ]] || die "the clock of node $SUP_NODE is behind the time of the base backup. Correct the clock"
  record+=([from]=$(timestamp "$(awk '{ print $6; exit }' <<<"$judged")") [until]=$until [checked]=$until)
  record+=([segment]=$segment [position]=$position [confirmed]=$confirmed)
  store_record
  tell "from=$from" "until=$until" "gaps=$gaps" continuous=true
}

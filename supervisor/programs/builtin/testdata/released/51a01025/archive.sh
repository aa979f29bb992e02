# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, program.sh and the database's archive scripts
# What the archive commands of all built-in Programs share. The repository has one directory for each lineage of a set. Its
# file supd-record is one line of KEY=VALUE words, which a check replaces:
#
#   from, until   the times that can be restored. A lineage without them has no checked backup yet
#   checked       the time of the check
#   database      identifies the database, if the software has such an ID
#   version       the major version, if an upgrade changes that ID
#
# The database's scripts may add keys, and define these functions:
#
#   prepare_archive ARG...   runs first, with the command's arguments
#   list_lineages            prints the names in the set's part of the repository
#   read_record LINEAGE      prints the record, or nothing if there is none
#   write_record LINEAGE     replaces the record with standard input
#   remove_lineage LINEAGE
#   base, check              the commands of those names
#   test_restore             restores the latest backup below $work, and checks it
#   has_data                 succeeds if the volume has a database, after it has completed a restore that was interrupted
#   restore_data             restores the lineage, whose record is loaded, to PROGRAM_RESTORE_TIME

record_file=supd-record
declare -A record=()
archive_callbacks='' # commands that the server runs

# supd shows the last problem in the set's status, and the rest of the output only in the log.
complain() { echo "supd-problem: $*" >&2; }

# tell WORD... reports the words from, until, continuous, gaps and needs to supd.
tell() { echo "supd-archive: $*"; }

# timestamp [SECONDS] prints a time in the form of the record. Times in this form sort as text.
timestamp() { date -u -d "@${1:-$EPOCHREALTIME}" +%Y-%m-%dT%H:%M:%S.%6NZ; }

# use_repository ARCHIVE|RESTORE sets location, and the settings from the secret. For S3, it also sets bucket, and
# prefix to the path in the bucket. ca is the path of a file, if the secret has that key.
use_repository() {
  local name variable
  for name in location endpoint region access_key secret_key ca passphrase; do
    variable=PROGRAM_$1_${name^^}
    printf -v "$name" %s "${!variable}"
  done
  bucket='' prefix=''
  [[ $location = s3://* ]] || return 0

  bucket=${location#s3://}
  prefix=/${bucket#*/} bucket=${bucket%%/*}
  region=${region:-us-east-1}
  if [ -n "$ca" ]; then
    [[ -e $run/${1,,}-ca.crt && $(<"$run/${1,,}-ca.crt") = "$ca" ]] || save "$run/${1,,}-ca.crt" <<<"$ca"
    ca=$run/${1,,}-ca.crt
  fi
}

# load_record LINEAGE fills the array record, which is empty if the lineage has none.
load_record() {
  local line word words
  line=$(read_record "$1") || exit
  read -r -a words <<<"$line"
  record=()
  for word in "${words[@]}"; do
    [[ $word =~ ^([a-z_]+)=([[:alnum:].:/_+-]*)$ ]] || die "the file $record_file of lineage $1 is damaged"
    record[${BASH_REMATCH[1]}]=${BASH_REMATCH[2]}
  done
}

store_record() {
  local key words=()
  for key in "${!record[@]}"; do words+=("$key=${record[$key]}"); done
  write_record "$lineage" <<<"${words[*]}"
}

# expire_lineages deletes the set's earlier lineages that ended before the retention period.
expire_lineages() {
  local id
  for id in $SUP_ARCHIVE_EXPIRED; do
    say "deleting the expired lineage $id"
    remove_lineage "$id"
  done
}

# need_space DIR BYTES WHAT exits unless the file system keeps a reserve after that many bytes were written to it.
need_space() {
  local space block total free reserve most_reserve=$((2 << 30))
  space=$(stat -f -c '%S %b %a' "$1") || die "cannot read the free space in $1"
  read -r block total free <<<"$space"
  reserve=$((total * block / 10 < most_reserve ? total * block / 10 : most_reserve))
  ((free * block >= $2 + reserve)) ||
    die "$3 needs $((($2 + reserve) >> 20)) MiB on node $SUP_NODE, but $1 has only $((free * block >> 20)) MiB free"
}

# describe_lineages prints ID, FROM, UNTIL, CHECKED, DATABASE and VERSION for each lineage that has a checked backup.
describe_lineages() {
  local id ids
  ids=$(list_lineages) || exit
  for id in $ids; do
    has '[0-9]{8}-[0-9]{6}-[0-9a-f]{6}' "$id" || continue
    load_record "$id"
    [ -z "${record[until]}" ] || echo "$id ${record[from]} ${record[until]} ${record[checked]} ${record[database]:--} ${record[version]:--}"
  done
}

# matching_lineages TIME reads the output of describe_lineages, and prints the lines that a restore could mean. Without a
# time, that is the one with the latest check, and those that it cannot be assumed to continue: a lineage that was written
# at the same time, or that has another database. The latest may be an empty replacement. Only an upgrade changes the ID.
matching_lineages() {
  awk -v time="$1" '
    { line[NR] = $0; from[NR] = $2; checked[NR] = $4; set[NR] = substr($1, 17); database[NR] = $5; version[NR] = $6 }
    $4 > checked[latest] "" { latest = NR }
    END {
      for (i = 1; i <= NR; i++) {
        upgraded = "s" set[i] == "s" set[latest] && version[i] != version[latest]
        related = upgraded || (database[i] != "-" && "d" database[i] == "d" database[latest])
        if (time != "") matches = from[i] <= time && time <= checked[i]
        else matches = i == latest || checked[i] > from[latest] || !related
        if (matches) print line[i]
      }
    }'
}

# windows reads the output of describe_lineages, and prints the last few as a list for a message.
windows() {
  tail -n 4 | awk '{ printf "%s%s from %sZ to %sZ", (NR > 1 ? ", " : ""), $1, substr($2, 1, 19), substr($4, 1, 19) }'
}

# choose_lineage sets lineage to the one that the restore block selects, and loads its record.
choose_lineage() {
  local all matching time=$PROGRAM_RESTORE_TIME
  all=$(describe_lineages | sort) || exit
  [ -n "$all" ] || die "the repository has no backup of that set. Check the fields from and set of the restore block"

  matching=$all
  if [ -n "$PROGRAM_RESTORE_LINEAGE" ]; then
    matching=$(awk -v id="$PROGRAM_RESTORE_LINEAGE" '$1 == id' <<<"$all")
    [ -n "$matching" ] || die "the repository has no backup in lineage $PROGRAM_RESTORE_LINEAGE. It has $(windows <<<"$all")"
    all=$matching
  fi

  matching=$(matching_lineages "$time" <<<"$matching")
  [ -n "$matching" ] ||
    die "the archive does not cover $time. Choose another time, or remove the time to restore everything. It has lineage $(windows <<<"$all")"
  [[ $matching != *$'\n'* ]] ||
    die "several histories match, so add lineage = ID to the restore block. They are $(windows <<<"$matching")"

  lineage=${matching%% *}
  load_record "$lineage"
}

# make_work_directory DIR sets work to an empty directory, which is removed when the command exits.
make_work_directory() {
  work=$1
  rm -rf --one-file-system "$work"
  mkdir -m 0700 "$work" || die "cannot create the directory $work"
  trap remove_work EXIT
  trap 'exit 143' INT TERM
}

before_removing_work() { :; } # a hook that stops temporary servers

remove_work() {
  before_removing_work
  rm -rf --one-file-system "$work"
}

restore() {
  if [ "$SUP_INITIALIZE" = false ] || has_data; then return 0; fi
  use_repository RESTORE
  [[ -n $bucket || ! -e $location || -r $location ]] || die "user $USER cannot read the repository. Give its files to that user on all nodes"

  make_work_directory "$run/restore"
  choose_lineage
  say "restoring lineage $lineage to ${PROGRAM_RESTORE_TIME:-its end}"
  restore_data
  say "the restore is complete"
}

# archive COMMAND ARG... runs one of the four commands, or one of the server's callbacks.
archive() {
  local storage=/opt/supd-program/test
  has "base|check|test|restore${archive_callbacks:+|$archive_callbacks}" "$1" || die "usage: program-archive base|check|test|restore"
  prepare_archive "$@"
  if ! has 'base|check|test' "$1"; then
    "$@"
    return
  fi

  [ -n "$SUP_ARCHIVE_KEEP" ] || die "supd must start this command. Run: $supctl backup $SUP_SET archive-$1 --wait"
  lineage=$SUP_ARCHIVE_LINEAGE
  note_lineage
  use_repository ARCHIVE

  case $1 in
  base)
    base
    expire_lineages
    ;;
  check) check ;;
  test)
    mounted $storage || storage=$run
    make_work_directory "$storage/test-$SUP_NAMESPACE-$SUP_MEMBER"
    load_record "$lineage"
    [ -n "${record[until]}" ] || die "node $SUP_NODE cannot see the backups of lineage $lineage. A directory must be shared by all nodes"
    test_restore
    ;;
  esac
}

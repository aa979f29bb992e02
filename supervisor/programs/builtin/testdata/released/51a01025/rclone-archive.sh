# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, archive.sh and the database's archive script
# An archive that consists of complete backups, which rclone moves. Each backup is two files in the directory of its lineage:
#
#   BEGIN.EXTENSION        the data
#   END-BEGIN-BYTES.info   one line of KEY=VALUE words, with sha256 and database. It is written last, and makes the backup visible
#
# BEGIN and END are times, and BYTES is the stored size of the data, so one listing shows which backups are complete. With a
# passphrase, rclone's crypt encrypts both files, and adds .bin to their names. The record adds the key backups, which lists
# the END of each backup that a check has seen.
#
# The database's script sets extension, and defines prepare_archive, has_data, restore_data and these functions:
#
#   identify KNOWN   sets database to the ID of the running server's data. KNOWN is the ID in the lineage, if it has one
#   take_backup      calls upload, and may add keys to the array details, which has those of the previous backup in previous
#   verify_backup    calls download, and checks the result below $work

declare -A details=() previous=()
request_seconds=20 # for everything but the transfer of a backup
not_found=3        # a status of rclone

# rclone_settings defines the remotes plain and sealed. They are variables, because other users can see arguments. Nothing
# else configures rclone, and it never looks for other credentials.
rclone_settings() {
  unset "${!RCLONE_@}" "${!AWS_@}"
  export RCLONE_CONFIG=/dev/null RCLONE_CACHE_DIR=$run/rclone RCLONE_RETRIES=1 RCLONE_CONTIMEOUT=10s RCLONE_TIMEOUT=60s
  export RCLONE_LOW_LEVEL_RETRIES=${attempts:-2} RCLONE_CONFIG_PLAIN_TYPE=local

  if [ -n "$bucket" ]; then
    [[ -n $endpoint && -n $access_key && -n $secret_key ]] || die "the keys endpoint, access-key and secret-key of the secret must not be empty"
    export RCLONE_CONFIG_PLAIN_TYPE=s3 RCLONE_S3_PROVIDER=Other RCLONE_S3_ENDPOINT=$endpoint RCLONE_S3_REGION=$region RCLONE_S3_NO_CHECK_BUCKET=true
    export RCLONE_S3_ENV_AUTH=false RCLONE_S3_ACCESS_KEY_ID=$access_key RCLONE_S3_SECRET_ACCESS_KEY=$secret_key
    [[ ${endpoint%/} != *.amazonaws.com || $bucket = *.* ]] || RCLONE_S3_PROVIDER=AWS
    [ -z "$ca" ] || export RCLONE_CA_CERT=$ca
  fi

  [ -n "$obscured" ] || return 0
  RCLONE_CONFIG_SEALED_REMOTE=$(plain_path '')
  export RCLONE_CONFIG_SEALED_TYPE=crypt RCLONE_CONFIG_SEALED_REMOTE RCLONE_CONFIG_SEALED_PASSWORD=$obscured
  export RCLONE_CONFIG_SEALED_FILENAME_ENCRYPTION=off RCLONE_CONFIG_SEALED_DIRECTORY_NAME_ENCRYPTION=false
}

# plain_path NAME prints rclone's path for a name below the set's part of the repository.
plain_path() { if [ -n "$bucket" ]; then echo "plain:$bucket$prefix/$1"; else echo "plain:$location/$1"; fi; }

# content_path NAME is plain_path, except that rclone encrypts and decrypts a file whose name ends in .bin.
content_path() { if [[ $1 = *.bin ]]; then echo "sealed:${1%.bin}"; else plain_path "$1"; fi; }

# use_passphrase sets obscured to the form of the passphrase that rclone reads, and sealed to the suffix of new files.
obscured='' sealed=''
use_passphrase() {
  local line=${passphrase%$'\n'}
  [ -n "$passphrase" ] || return 0
  [[ -n $line && $line != *$'\n'* ]] || die "the key passphrase of the secret must be one line of text"
  obscured=$(call_rclone obscure - <<<"$line") || exit
  sealed=.bin
}

# explain_failure STATUS reads rclone's messages, and prints the cause of its failure.
explain_failure() {
  local messages timed_out=124
  messages=$(cat)
  case $1:${bucket:+s3}:$messages in
  *NoSuchBucket* | "$not_found":s3:*) echo "the bucket $bucket does not exist. Create it" ;;
  *'status code: 40'[13]* | *'StatusCode: 40'[13]* | *AuthorizationHeaderMalformed*)
    echo "S3 has refused access. Check the keys access-key, secret-key and region of the secret"
    ;;
  *x509:* | *--ca-cert*)
    echo "the certificate of S3 is not valid for the endpoint. Check the key endpoint of the secret, and put a private CA into its key ca"
    ;;
  *'bad password'* | *'not an encrypted file'* | *'too short to be encrypted'* | *"Failed to cat: unexpected EOF"*) # the last is for a short block
    echo "${undecryptable:-the archive cannot be decrypted. Use the passphrase with which it was written}"
    ;;
  "$timed_out":s3:* | *'send request failed'* | *'request send failed'* | *'i/o timeout'*)
    echo "node $SUP_NODE cannot reach S3. Check the network, and the key endpoint of the secret"
    ;;
  "$timed_out":*) echo "the directory of the repository does not respond on node $SUP_NODE. Check its file system" ;;
  *'permission denied'*) echo "user $USER on node $SUP_NODE lacks a permission in the repository. That user must have the same ID on all nodes" ;;
  *'no space left'*) echo "the repository is full. Make room, or shorten keep in the archive block" ;;
  *) echo "rclone has failed with status $1: $(grep . <<<"$messages" | tail -n 1)" ;;
  esac
}

# call_rclone ARG... exits with a problem if rclone fails. A directory that does not exist counts as empty, as it does on S3.
call_rclone() (
  local program errors status=0
  program=$(type -P rclone) || missing rclone rclone
  rclone_settings
  umask 077

  { errors=$(timeout --foreground --kill-after=5 "$request_seconds" "$program" "$@" 2>&1 >&3 3>&-) || status=$?; } 3>&1
  [[ $status != 0 ]] || exit 0
  [[ $status != "$not_found" || -n $bucket ]] || exit 0
  echo "$errors" >&2
  die "$(explain_failure $status <<<"$errors")"
)

# transfer ARG... is call_rclone for a backup's data. It fails only if it makes no progress.
transfer() { request_seconds=0 attempts=4 call_rclone "$@"; }

# put_file NAME stores standard input. The file appears only when it is complete and durable.
put_file() {
  local partial=${1%/*}/partial-$BASHPID-${1##*/}
  if [ -n "$bucket" ]; then
    call_rclone rcat "$(content_path "$1")"
    return
  fi

  call_rclone rcat "$(content_path "$partial")" || exit
  { sync "$location/$partial" && mv -f "$location/$partial" "$location/$1" && sync "$location/${1%/*}" "$location"; } ||
    die "cannot write $1 in the repository"
}

# list_files LINEAGE prints the size and the name of each file.
list_files() { call_rclone lsf --files-only --format sp --separator ' ' "$(plain_path "$1")"; }

# remove_files LINEAGE NAME... ignores the name "-".
remove_files() {
  local name
  for name in "${@:2}"; do [ "$name" = - ] || call_rclone deletefile "$(plain_path "$1/$name")" || exit; done
}

list_lineages() { call_rclone lsf --dirs-only --dir-slash=false "$(plain_path '')"; }

# The record is not encrypted, so that a restore can tell a wrong passphrase from a wrong name.
write_record() { put_file "$1/$record_file"; }

# read_record confirms a missing record with a listing, because rclone takes a file that it cannot read for an empty directory.
read_record() {
  local line files
  line=$(call_rclone cat "$(plain_path "$1/$record_file")") || exit
  if [ -z "$line" ]; then
    files=$(list_files "$1") || exit
    matches -E "^[1-9][0-9]* $record_file\$" <<<"$files" || return 0
    line=$(call_rclone cat "$(plain_path "$1/$record_file")") || exit # the first check may just have written it
    [ -n "$line" ] || die "cannot read the file $record_file of lineage $1"
  fi
  echo "$line"
}

# remove_lineage removes the record first, so that no restore selects a part of the lineage.
remove_lineage() {
  call_rclone delete --include "/$record_file" "$(plain_path "$1")"
  transfer delete "$(plain_path "$1")"
  [ -n "$bucket" ] || rm -rf --one-file-system "${location:?}/$1"
}

# stamp SECONDS prints a time as it appears in a file's name, and time_of STAMP prints it in the form of the record.
stamp() { date -u -d "@$1" +%Y%m%dT%H%M%SZ; }
time_of() { echo "${1:0:4}-${1:4:2}-${1:6:5}:${1:11:2}:${1:13:2}.000000Z"; }

# judge_backups KNOWN OLDEST reads the output of list_files. For each backup that is there or in the list KNOWN, it prints
# END, "intact" or "lost", "needed" or "expired", and the names of the two files or "-". The oldest comes first. A backup
# has expired if a later one can restore the time OLDEST.
judge_backups() {
  awk -v known="$1" -v oldest="$2" '
    $2 ~ /^[0-9]+T[0-9]+Z\./ { begin = substr($2, 1, 16); data[begin] = $2; bytes[begin] = $1 }
    $2 ~ /^[0-9]+T[0-9]+Z-[0-9]+T[0-9]+Z-[0-9]+\.info(\.bin)?$/ && $1 > 0 { info[substr($2, 1, 16)] = $2 }
    END {
      for (i = split(known, ends, "+"); i > 0; i--) if (!(ends[i] in info)) info[ends[i]] = "-"
      for (end in info) {
        split(info[end], part, /[-.]/)
        file[end] = (part[2] in data) ? data[part[2]] : "-"
        intact[end] = file[end] != "-" && bytes[part[2]] "" == part[3] ""
        if (intact[end] && end <= oldest && end > first_needed) first_needed = end
      }
      for (end in info) print end, (intact[end] ? "intact" : "lost"), (end < first_needed ? "expired" : "needed"), info[end], file[end]
    }' | LC_ALL=C sort
}

# read_backups sets files to the output of list_files, and backups to that of judge_backups. The record must be loaded.
read_backups() {
  files=$(list_files "$lineage") || exit
  backups=$(judge_backups "${record[backups]}" "$(stamp $((EPOCHSECONDS - ${SUP_ARCHIVE_KEEP:-EPOCHSECONDS})))" <<<"$files") || exit
}

# select_backup CONDITION sets end, state, info_file and data_file for the newest backup that meets a condition of awk.
select_backup() { read -r end state _ info_file data_file <<<"$(awk "NF && ($1) { line = \$0 } END { print line }" <<<"$backups")"; }

# shellcheck disable=SC2016 # awk expands it
is_intact='$2 == "intact"'

# load_details fills the array details for the selected backup, which proves that the passphrase is the right one.
load_details() {
  local line word words
  [[ $info_file != *.bin || -n $sealed ]] || die "the archive is encrypted. Add the key passphrase to the secret"
  line=$(call_rclone cat "$(content_path "$lineage/$info_file")") || exit

  read -r -a words <<<"$line"
  details=()
  for word in "${words[@]}"; do
    if [[ $word =~ ^([a-z][a-z0-9_]*)=(.*)$ ]]; then details[${BASH_REMATCH[1]}]=${BASH_REMATCH[2]}; fi
  done
  has '[0-9a-f]{64} [0-9]+' "${details[sha256]} ${details[size]}" || suspect_backup "the file $info_file of lineage $lineage is damaged"
}

# suspect_backup MESSAGE exits, and asks for a new base backup.
suspect_backup() {
  [ -z "$SUP_ARCHIVE_KEEP" ] || tell needs=base
  die "$1"
}

# leave_lineage MESSAGE exits, and asks for a new lineage. The backups of this one then stay for the whole retention period.
leave_lineage() {
  tell needs=lineage
  die "$1"
}

# open_lineage selects the newest intact backup, and exits unless the server's data continues it.
open_lineage() {
  local known
  use_passphrase
  load_record "$lineage"
  read_backups
  select_backup "$is_intact"

  if [ -n "$end" ]; then
    [[ $info_file = *.bin || -z $sealed ]] || leave_lineage "the secret has a passphrase now, but lineage $lineage is not encrypted"
    load_details
  fi

  known=${record[database]:-${details[database]}}
  identify "$known"
  [[ -z $known || $database = "$known" ]] || leave_lineage "the server no longer has the data that lineage $lineage has archived"
}

# observe FILE COMMAND... copies standard input to a pipe, and saves what the command prints for the same input.
observe() { { tee /dev/fd/3 | "${@:2}" >"$1"; } 3>&1; }

# upload BYTES stores standard input as the data of the new backup. S3 accepts 10,000 parts, so BYTES must not be far too low.
upload() {
  observe "$work/sha256" sha256sum | transfer rcat --s3-chunk-size "$((8 + ($1 >> 32)))M" "$(content_path "$lineage/$data_file")"
}

# publish BEGIN makes the uploaded backup visible. It ends on a whole second, so that a user can type its time.
publish() {
  local key bytes words=() seconds=$((EPOCHSECONDS + 1))
  [ -n "$bucket" ] || sync "$location/$lineage/$data_file" || die "cannot write $data_file in the repository"
  bytes=$(list_files "$lineage" | awk -v name="$data_file" '$2 == name { print $1 }')
  [ -n "$bytes" ] || die "the repository does not list the file $data_file, which was just stored"

  read -r 'details[sha256]' _ <"$work/sha256"
  for key in "${!details[@]}"; do words+=("$key=${details[$key]}"); done
  while ((EPOCHSECONDS < seconds)); do sleep 0.1; done
  put_file "$lineage/$(stamp $seconds)-$1-$bytes.info$sealed" <<<"${words[*]}"
}

# abandoned_files prints what interrupted runs have left behind. A check may be replacing the record right now.
abandoned_files() {
  backups=$backups awk -v record="$record_file" '
    BEGIN { for (i = split(ENVIRON["backups"], word); i > 0; i--) used[word[i]] }
    $2 ~ /^([0-9]+T[0-9]+Z[-.]|partial-)/ && !($2 in used) && !index($2, record) { print $2 }' <<<"$files"
}

# expire_backups removes the file that makes a backup visible before its data.
expire_backups() {
  local names
  read_backups
  mapfile -t names < <(awk '$3 == "expired" { print $4; print $5 }' <<<"$backups")
  remove_files "$lineage" "${names[@]}"
}

base() {
  local database files backups end state info_file data_file begin key names
  open_lineage
  begin=$(stamp "$EPOCHSECONDS")
  [[ ! $begin < $end ]] || leave_lineage "the clock of node $SUP_NODE is behind the time of the last backup"
  mapfile -t names < <(abandoned_files)
  remove_files "$lineage" "${names[@]}"

  for key in "${!details[@]}"; do previous[$key]=${details[$key]}; done
  details=([database]=$database)
  data_file=$begin.$extension$sealed
  make_work_directory "$run/base"
  take_backup
  publish "$begin"
  say "stored the backup $data_file in lineage $lineage"

  expire_backups
}

check() {
  local database files backups end state info_file data_file from gaps report
  open_lineage
  backups=$(awk '$2 == "intact" || $3 == "needed"' <<<"$backups")
  gaps=$(awk '$2 == "lost" { n++ } END { print n + 0 }' <<<"$backups")
  if [ -z "$end" ]; then
    tell needs=base "gaps=$gaps"
    die "node $SUP_NODE finds no complete backup in lineage $lineage. The backups were deleted or truncated, or a directory is not shared by all nodes"
  fi

  from=$(awk "$is_intact"' { print $1; exit }' <<<"$backups")
  record+=([from]=$(time_of "$from") [until]=$(time_of "$end") [checked]=$(timestamp) [database]=$database)
  record[backups]=$(awk '{ printf "%s%s", (NR > 1 ? "+" : ""), $1 }' <<<"$backups")
  [[ ! ${record[checked]} < ${record[until]} ]] || die "the clock of node $SUP_NODE is behind the time of the last backup. Correct the clock"
  store_record

  report=("from=${record[from]}" "until=${record[until]}" "gaps=$gaps")
  select_backup 1
  if [ "$state" = lost ]; then
    tell "${report[@]}" needs=base
    die "the archive has a gap: the backup of $(readable "$end") is missing or truncated. supd takes a new one"
  fi
  tell "${report[@]}"
}

readable() { time_of "$1" | sed 's/\.0*Z/Z/'; }

# choose_backup selects the backup for the restore block. It never takes an earlier one in place of one that is lost.
choose_backup() {
  local limit=${PROGRAM_RESTORE_TIME//[-:]/}
  limit=${limit:-9}
  use_passphrase
  read_backups
  select_backup "\$1 <= \"${limit%.*}Z\""

  [ -n "$end" ] || die "lineage $lineage no longer has a backup from before that time. Choose a later time"
  [ "$state" = intact ] || die "the backup of $(readable "$end") is missing or truncated. To restore an earlier one, put an earlier time into the restore block"
  [[ $info_file = *.bin || -z $sealed ]] || die "lineage $lineage is not encrypted. Restore it with a secret that has no passphrase"
  load_details
  say "restoring the backup of $(readable "$end"), which has $((details[size] >> 20)) MiB"
}

# unpack_or_drain COMMAND... reads all input even if the command fails, so that the checksum shows whether the backup is to blame.
unpack_or_drain() { "$@" || { : >"$work/unpack-failed" && cat >/dev/null; }; }

# download COMMAND... passes the data of the selected backup to a command, and exits unless its checksum is right.
download() {
  local sha256 damaged undecryptable
  damaged="the backup of $(readable "$end") is damaged"
  undecryptable="$damaged, or its transfer was cut off"
  transfer cat "$(content_path "$lineage/$data_file")" 2>"$work/download.log" |
    observe "$work/sha256" sha256sum | unpack_or_drain "$@" || {
    cat "$work/download.log" >&2
    ! matches -F "$undecryptable" "$work/download.log" || suspect_backup "$undecryptable"
    exit 1
  }

  read -r sha256 _ <"$work/sha256"
  [ -n "$SUP_ARCHIVE_KEEP" ] || damaged+=". To restore an earlier one, put an earlier time into the restore block"
  [ "$sha256" = "${details[sha256]}" ] || suspect_backup "$damaged"
  [ ! -e "$work/unpack-failed" ] || die "cannot unpack the backup on node $SUP_NODE. Check the free space, and see the log"
}

server_pid='' # of the temporary server

before_removing_work() {
  [ -z "$server_pid" ] || ! kill -KILL "$server_pid" 2>/dev/null || wait "$server_pid" 2>/dev/null || true # its data is discarded
}

# start_server COMMAND... starts a temporary server. If memory runs out, the kernel ends it instead of a member.
start_server() {
  (echo 1000 >/proc/self/oom_score_adj && exec "$@") </dev/null >&2 &
  server_pid=$!
}

# io_of PID prints figures that change while a process reads or writes.
io_of() { awk '/^[rw]char:/ { printf "%s ", $2 }' "/proc/$1/io" 2>/dev/null || true; } # it may just have exited

has_exited() { ! kill -0 "$1" 2>/dev/null; }

# await_process PID WHAT COMMAND... repeats a command until it succeeds, for as long as the process reads or writes.
await_process() {
  local figures earlier='' deadline patience=300
  until retry 5 "${@:3}"; do
    figures=$(io_of "$1")
    [[ $figures = "$earlier" && -n $deadline ]] || earlier=$figures deadline=$((SECONDS + patience))
    ((SECONDS < deadline)) || die "timed out after ${patience}s without progress, waiting for $2"
  done
}

is_up_or_gone() { has_exited "$server_pid" || "$@" &>/dev/null; }

# await_server COMMAND... waits until a client succeeds with the temporary server.
await_server() {
  await_process "$server_pid" "the temporary server to load the backup" is_up_or_gone "$@"
  ! has_exited "$server_pid" || suspect_backup "a temporary server cannot load the backup of $(readable "$end"). See the log"
}

test_restore() {
  local files backups end state info_file data_file
  use_passphrase
  read_backups
  select_backup "$is_intact"
  [ -n "$end" ] || suspect_backup "node $SUP_NODE finds no complete backup in lineage $lineage"
  load_details

  need_space "$work" "${details[size]}" "the restore test"
  verify_backup
  say "restored and verified the backup of $(readable "$end")"
}

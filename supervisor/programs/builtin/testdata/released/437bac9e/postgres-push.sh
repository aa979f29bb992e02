# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, program.sh and the other archive scripts
# PostgreSQL's archive_command. The primary stores each WAL file. A replica keeps a file until it sees it in the repository,
# so that it can store what a failed primary has not.

different_checksum=45 # pgBackRest's status if the repository has another file of that name
end_archiver=126      # a status after which the server does not retry during a shutdown
shutdown_grace=3      # the seconds for which one call of pgBackRest may delay a shutdown
small_backlog=8       # this many waiting files are never dropped, and a shutdown archives them

is_writer() { [[ ! -e $bin/replication.sh ]] || [[ -e $run/role && $(<"$run/role") = primary ]]; }

is_stopping() {
  local lock
  mapfile -t lock 2>/dev/null <"$PGDATA/postmaster.pid" || return 0
  [[ ${lock[7]} = stopping* ]]
}

# end_when_urgent PID ends a process that delays a shutdown, or that hangs while the disk fills. It returns when its standard
# input is closed.
end_when_urgent() {
  local ticks=0 stopping=0
  while input_stays_open 0.5; do
    ((++ticks))
    if { is_stopping && ((++stopping > grace * 2)); } || { ((ticks % 20 == 0)) && disk_is_below 10; }; then
      kill "$1" 2>/dev/null || return 0
    fi
  done
}

wait_unless_urgent() {
  local watching watcher status=0
  exec {watching}> >(end_when_urgent "$1" >/dev/null)
  watcher=$!
  wait "$1" || status=$?
  exec {watching}>&-
  wait $watcher || true # the server must not inherit the watcher, which cannot fail
  return $status
}

# follow_lineage sets lineage to the newest that the member has been told. The server's own variable dates from its start.
follow_lineage() {
  lineage=$SUP_ARCHIVE_LINEAGE
  [[ ! -s $run/archive-lineage || $(<"$run/archive-lineage") < $lineage ]] || lineage=$(<"$run/archive-lineage")
  [ -n "$lineage" ] || die "the set no longer archives to this repository"
}

count_backlog() {
  local waiting=("$PGDATA"/pg_wal/archive_status/*.ready)
  backlog=${#waiting[@]}
}

# endangers_disk PERCENT TOTAL FREE BACKLOG succeeds if less than that share of the disk is free, and the waiting WAL is a cause.
endangers_disk() { (($3 < $2 * $1 / 100 && $4 >= $3 / 4)); }

# disk_is_below PERCENT is endangers_disk for the server's WAL.
disk_is_below() {
  local backlog space block total free size segments=("$PGDATA"/pg_wal/????????????????????????)
  count_backlog
  ((backlog > small_backlog)) || return 1
  space=$(stat -f -c '%S %b %a' "$PGDATA/pg_wal/") && size=$(stat -c %s "${segments[-1]}") || return 1
  read -r block total free <<<"$space"
  endangers_disk "$1" $((total * block)) $((free * block)) $((backlog * size))
}

# drop_backlog lets the server remove all waiting WAL files. Dropping them one by one could be slower than it writes them.
drop_backlog() {
  local file files=("$PGDATA"/pg_wal/archive_status/????????????????????????.ready)
  say "dropping ${#files[@]} WAL files without archiving them, because the disk is almost full"
  for file in "${files[@]}"; do
    [ "$file" = "$PGDATA/pg_wal/archive_status/$name.ready" ] || : >"${file%.ready}.done"
  done
  printf '%s\0' "${files[@]}" | { grep -zvF "/$name.ready" || [ $? = 1 ]; } | xargs -0r rm -f
}

# is_from_earlier_timeline succeeds if the file precedes a promotion. The previous primary may have stored it with other padding.
is_from_earlier_timeline() {
  local histories=("$PGDATA"/pg_wal/*.history)
  [[ ${#histories[@]} != 0 && ${name:0:8}.history < ${histories[-1]##*/} ]]
}

# unless_urgent COMMAND ARG runs one of supd-db's commands for the lineage.
unless_urgent() {
  "$supd_db" postgres "$1" "$lineage" "$2" &
  wait_unless_urgent $!
}

store_file() {
  local status=0
  unless_urgent store "$path" || status=$?
  [ $status = $different_checksum ] || return $status
  ! is_from_earlier_timeline || return 0

  save "$run/archive-conflict" <<<"$lineage"
  die "the repository has another version of the WAL file $name"
}

# find_file fails without a problem if the primary has not stored the file yet.
find_file() { unless_urgent find "$name"; }

# attempt FUNCTION runs store_file or find_file, and sets problem to the cause of a failure.
attempt() {
  local output status=0
  output=$({ follow_lineage && "$1"; } 2>&1) || status=$?
  problem=$(sed -n 's/^supd-problem: //p' <<<"$output" | tail -n 1)
  return $status
}

# note_problem FILE keeps the cause of the last attempt's failure in a file, which exists only while there is one.
note_problem() {
  if [ -n "$problem" ]; then echo "$problem" >"$1"; else rm -f "$1"; fi
}

# rest SECONDS waits, but not beyond a promotion or a shutdown.
rest() {
  local deadline=$((SECONDS + $1))
  while ((SECONDS < deadline)) && ! is_writer && ! is_stopping; do sleep 0.5; done
}

try_as_writer() {
  local status=0
  grace=$shutdown_grace attempt store_file || status=$?
  note_problem "$run/archive-error"
  rm -f "$run/supd-archive-problem"
  [ $status = 0 ] || say "cannot archive the WAL file $name: $problem"
  return $status
}

try_as_replica() {
  local status=0 settled=20 # a new lineage appears in the repository after a few seconds
  grace=0 attempt find_file || status=$?
  if [ -z "$problem" ] || ((SECONDS >= settled)); then note_problem "$run/supd-archive-problem"; fi
  return $status
}

push_with_pgbackrest() {
  local path=$PGDATA/$1 name=${1##*/} problem='' backlog pause=1

  until disk_is_below 5; do # a repository that works can still be too slow
    count_backlog
    if is_stopping && { ! is_writer || ((backlog > small_backlog)); }; then exit $end_archiver; fi

    if is_writer; then
      try_as_writer && return
      ! is_stopping || exit $end_archiver
      disk_is_below 10 && break
      exit 1 # the server retries
    fi

    try_as_replica && return
    disk_is_below 10 && break
    rest $pause
    pause=$((pause < 8 ? pause * 2 : 15))
  done
  drop_backlog
}

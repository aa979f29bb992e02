# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh and the database's scripts
# What the replication commands of all built-in Programs share. Only sets with failover have this file.
#
# supd-db controls the running server. These scripts prepare its start, and rejoin a stopped member.
#
# A member's role is kept in $run, which a restart in place preserves and every other start empties. A member therefore
# starts read-only and detached, and a server that crashes resumes its role without supd.
account=supd_replication

# has_role ROLE succeeds if the member has that role: detached, replica or primary. Bash ignores errexit in conditions, so
# this predicate, like all others, exits explicitly if it cannot find the answer.
has_role() {
  local role=detached
  [ ! -e "$run/role" ] || read -r role <"$run/role" || die "cannot read the member's role from $run/role"
  [ "$role" = "$1" ]
}

# is_excluding succeeds on a primary that must refuse some members, and therefore also the account that they all share.
is_excluding() { [ -e "$run/excluded" ]; }

# await SECONDS WHAT COMMAND... is retry, but exits if the time runs out.
await() { retry "$1" "${@:3}" || die "timed out after $1s waiting for $2"; }

# show_progress DONE [TOTAL] tells supd how many bytes a command has processed, which restarts the command's time limit. It
# prints only figures that have changed, and at most one every two seconds.
progress_shown='' progress_due=0
show_progress() {
  [[ -n $1 && $1 != "$progress_shown" ]] && ((SECONDS >= progress_due)) || return 0
  progress_shown=$1 progress_due=$((SECONDS + 2))
  echo "progress=$1${2:+/$2}"
}

# await_progress SECONDS WHAT MEASURE COMMAND... is await, but the time starts again whenever the output of the function
# MEASURE changes. That output is DONE or DONE TOTAL, or nothing if the figure is unknown.
await_progress() {
  local deadline=$((SECONDS + $1)) amount total previous=''
  until retry 1 "${@:4}"; do
    read -r amount total <<<"$("$3")"
    if [[ -n $amount && $amount != "$previous" ]]; then
      previous=$amount deadline=$((SECONDS + $1))
      show_progress "$amount" "$total"
    fi
    ((SECONDS < deadline)) || die "timed out after $1s without progress, waiting for $2"
  done
}

# with_progress MEASURE COMMAND... runs a command in a subshell, and shows its progress. MEASURE is as for await_progress.
with_progress() {
  local running
  exec {running}> >(watch_progress "$1")
  ("${@:2}")
  exec {running}>&-
}

watch_progress() {
  local amount total
  while input_stays_open 2; do
    read -r amount total <<<"$("$1")"
    show_progress "$amount" "$total"
  done
}

# start_beside FUNCTION must run in the process that becomes the server, or waits for it. That process inherits a pipe, which
# is the function's standard input, and closes when the server has exited.
start_beside() {
  local lifeline
  exec {lifeline}> >("$1" <&0 >/dev/null &)
  # The server must not inherit a child. That child cannot fail, but bash returns 255 if it has reaped it just before.
  wait $! || true
}

# manage COMMAND runs a command of supd-db, which forwards it to the manager if that is running.
manage() { "$supd_db" "$manager_group" "$1" "$run"; }

# start_manager DATA records the data directory and this start, and keeps the manager running for as long as the server does.
start_manager() {
  [ -s "$run/configured" ] || echo "$1" >"$run/configured"
  echo "$EPOCHREALTIME" >"$run/start"
  rm -f "$run/locations" # the manager may confirm only what program-data has found for this server
  start_beside keep_manager
}

# keep_manager replaces a manager that has exited, or has not printed its line for four seconds. It counts the seconds, so that a
# frozen host does not look like a hung manager.
keep_manager() {
  local pulse manager missed status
  trap '' HUP
  while true; do
    exec {pulse}< <(exec "$supd_db" "$manager_group" serve "$run" <&0)
    manager=$! missed=0
    while ((missed < 4)) && [ -e "/proc/$$" ]; do # the server's children can keep standard input open
      status=0
      read -r -t 1.2 -u "$pulse" _ || status=$?
      ((status != 1)) || break
      missed=$((status == 0 ? 0 : missed + 1))
    done

    if ((status != 1)); then kill -KILL "$manager" || say "the database manager has just exited"; fi
    exec {pulse}<&-
    input_stays_open 0.5 && [ -e "/proc/$$" ] || return 0
    say "restarting the database manager"
  done
}

# rebuild REASON exits rejoin with the status that asks supd for an empty volume. A rejoin that has set own_version gets one
# automatically only if the primary runs the same release series.
rebuild() {
  [ -z "${own_version-}" ] || echo "supd-check version=$own_version"
  echo "supd-problem: $1" >&2
  say "cannot reuse the data of $SUP_MEMBER: $1"
  exit 3
}

# within_reserve KIND COMMAND... runs a copy or a rewind in a subshell. supd-db lets it begin if the disks have room, and kills it
# if they run short. The array sizes has BYTES:DIRECTORY for each directory that the command writes to.
within_reserve() { "$supd_db" space "$1" $$ "${sizes[@]}" | (read -r _ || exit; "${@:2}" </dev/null); }

# may_create DIR exits unless this member is the one that creates the set's database.
may_create() {
  [ "$SUP_INITIALIZE" = true ] ||
    die "$1 contains no database, and only the first member of a new set may create one. For details, run: supctl explain $SUP_SET"
}

# background COMMAND... starts a temporary server, which is killed when the script exits.
background() {
  "$@" >&2 &
  temporary=$!
  trap 'kill -KILL $temporary 2>/dev/null || true; wait $temporary || true' EXIT
  trap 'exit 143' TERM INT
}

# alive exits if the temporary server has exited.
alive() { kill -0 "$temporary" 2>/dev/null || die "the temporary server exited. See its output above"; }

# finish SIGNAL stops the temporary server cleanly.
finish() {
  kill "-$1" "$temporary"
  wait "$temporary"
  trap - EXIT
}

need_password() {
  from_file REPLICATION_PASSWORD
  [[ -n $REPLICATION_PASSWORD && $REPLICATION_PASSWORD != *[$'\r\n']* ]] || die "REPLICATION_PASSWORD must be one line of text"
}

# replication COMMAND ARG... runs one of the five commands, the readiness probe, or one of the server's callbacks.
replication() {
  local managed="follow|detach|promote|status|ready${more_managed:+|$more_managed}"
  has "$managed|rejoin${callbacks:+|$callbacks}" "$1" || die "unknown replication command: $1"
  need_password
  prepare "$@"
  if has "$managed" "$1"; then exec "$supd_db" "$manager_group" "$1" "$run"; fi

  note_lineage
  shopt -s inherit_errexit # a failed command must not pass for an answer, which could cause a rebuild
  "$@"
}

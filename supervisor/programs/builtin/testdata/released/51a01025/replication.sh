# What the replication commands of all built-in Programs share. Only sets with failover have this file.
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

set_role() { save "$run/role" <<<"$1"; }

synchronous() { [ "$SUP_SYNC" = true ]; }

# note_weakened SETTING precedes the repair of a setting that a guarantee depends on. The next report names the setting.
note_weakened() {
  say "restoring $1, which failover depends on"
  save "$run/weakened" <<<"$1"
}

# report WORD... prints the output of the status command.
report() {
  local setting
  if [ -e "$run/weakened" ]; then
    read -r setting <"$run/weakened"
    set -- "$@" "weakened=$setting"
    rm "$run/weakened"
  fi
  echo "$*"
}

# probe_server REFUSAL COMMAND... runs a client. An error that matches the regular expression counts as success, because a
# server that refuses a new session still serves its other sessions. The status command reports the refusal.
probe_server() {
  local output
  output=$("${@:2}" 2>&1) || [[ $output =~ $1 ]] || die "$output"
}

# await SECONDS WHAT COMMAND... is retry, but exits if the time runs out.
await() { retry "$1" "${@:3}" || die "timed out after $1s waiting for $2"; }

# figure DONE [TOTAL] prints the key progress, for report or on a line of its own.
figure() { echo "progress=$1${2:+/$2}"; }

# show_progress DONE [TOTAL] tells supd how many bytes a command has processed, which restarts the command's time limit. It
# prints only figures that have changed, and at most one every two seconds.
progress_shown='' progress_due=0
show_progress() {
  [[ -n $1 && $1 != "$progress_shown" ]] && ((SECONDS >= progress_due)) || return 0
  progress_shown=$1 progress_due=$((SECONDS + 2))
  figure "$@"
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

# The monitoring session is a client that stays connected for as long as the server runs, so that the commands can see a
# server that refuses new connections. It reads requests from one FIFO, and writes its output to another. A database that
# uses it defines two functions:
#
#   session_client       connects, and runs the requests on standard input without buffering its output. It continues after a
#                        failed request, and exits when it has lost the connection. It must exec any program that it runs.
#   session_marker WORD  prints a request that makes the client print WORD on a line of its own.

every_second() { :; } # a hook that runs beside the session, even while supd is down
no_answer=124 # the status of ask if the server is silent
session_patience=2 # seconds

# start_session must run in the process that becomes the server, or waits for it. That process inherits a pipe, and the
# session ends when the pipe closes.
start_session() {
  local lifeline
  rm -f "$run"/session.*
  mkfifo -m 0600 "$run/session.requests" "$run/session.replies"
  exec {lifeline}> >(keep_session <&0 >/dev/null &)
  # The server must not inherit a child. That child cannot fail, but bash returns 255 if it has reaped it just before.
  wait $! || true
}

keep_session() {
  local client=''
  trap '[ -z "$client" ] || kill -KILL "$client" 2>/dev/null' EXIT
  trap '' HUP
  while input_stays_open 1; do
    if [[ -z $client || ! -e /proc/$client ]]; then
      session_client <>"$run/session.requests" 1<>"$run/session.replies" 2>&1 &
      client=$!
    elif [ -e "$run/session.stuck" ]; then
      kill -KILL "$client" || say "the monitoring session has already ended"
      rm "$run/session.stuck"
    else
      every_second
    fi
  done
}

# read_until MARKER SECONDS sets reply to the lines of standard input that precede the marker. It fails with status 1 at the
# end of the input, and with no_answer if a line does not arrive in time.
read_until() {
  local line status=0
  reply=''
  while IFS= read -r -t "$2" line || { status=$? && false; }; do
    [ "$line" != "$1" ] || return 0
    reply+=$line$'\n'
  done
  ((status > 128)) || return 1
  return $no_answer
}

# exchange SECONDS REQUEST uses the session, whose FIFOs are standard input and output. The first marker skips the replies
# to callers that gave up. It also proves that the client is idle, so that no request waits in the FIFO and runs much later.
exchange() {
  local marker=supd-$BASHPID-$EPOCHREALTIME
  session_marker "$marker-begin"
  read_until "$marker-begin" $session_patience || return

  sent=true
  printf '%s\n' "$2"
  session_marker "$marker-end"
  read_until "$marker-end" "$1"
}

# ask_session SECONDS REQUEST fails with status 1 if there is no session.
ask_session() {
  local requests replies writer status=0
  [ -p "$run/session.replies" ] || return 1

  # The temporary writer keeps the open from blocking. Once it is closed, the replies end as soon as the client is gone.
  exec {requests}<>"$run/session.requests" {writer}<>"$run/session.replies" {replies}<"$run/session.replies" || return 1
  exec {writer}>&-

  if flock -w $session_patience "$requests"; then
    exchange "$@" <&"$replies" >&"$requests" || status=$?
  else
    status=$no_answer
  fi
  exec {requests}>&- {replies}<&-
  return $status
}

# ask_once SECONDS REQUEST uses a new connection.
ask_once() {
  local output client status=0 marker=supd-$BASHPID-$EPOCHREALTIME
  exec {output}< <(session_client <<<"$2"$'\n'"$(session_marker "$marker")" 2>&1)
  client=$!
  read_until "$marker" "$1" <&"$output" || status=$?
  [ $status != $no_answer ] || kill -KILL "$client"
  exec {output}<&-
  return $status
}

# ask SECONDS REQUEST sets reply to the client's output, including its errors. It uses the session if possible, and a new
# connection otherwise. The request must be short and safe to repeat. The status is 1 if the client could not connect or
# lost the connection, and no_answer if the server was silent.
ask() {
  local sent=false status=0
  ask_session "$@" || status=$?
  if [ $status = 1 ]; then
    ask_once "$@"
  elif [[ $status = 0 || $sent = true ]]; then
    return $status
  else
    # A server that is silent in the session may be hung, even if it still refuses connections.
    ask_once "$@" || return $no_answer
    : >"$run/session.stuck"
  fi
}

# rebuild REASON exits rejoin with the status that asks supd for an empty volume.
rebuild() {
  say "cannot reuse the data of $SUP_MEMBER: $1"
  exit 3
}

# may_create DIR exits unless this member is the one that creates the set's database.
may_create() {
  [ "$SUP_INITIALIZE" = true ] ||
    die "$1 contains no database, and only the first member of a new set may create one. For details, run: supctl explain $SUP_SET"
}

# probe_disk DIR fails or hangs if the disk does. A server can still answer queries in that state.
probe_disk() {
  dd if=/dev/zero of="$1/.supd-probe" bs=4096 count=1 conv=fsync status=none || die "cannot write to $1"
}

# background COMMAND... starts a temporary server, which is killed when the script exits.
background() {
  "$@" >&2 &
  temporary=$!
  trap 'kill -KILL $temporary 2>/dev/null || true; wait' EXIT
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
  has "rejoin|follow|detach|promote|status|ready${callbacks:+|$callbacks}" "$1" || die "unknown replication command: $1"
  need_password
  prepare "$@"
  note_lineage
  "$@"
}

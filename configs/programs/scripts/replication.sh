# What the replication commands of all built-in Programs share. Only sets with failover have this file.
#
# A member's role is kept in $run, which a restart in place preserves and every other start empties. A member therefore
# starts read-only and detached, and a server that crashes resumes its role without supd.
account=supd_replication

# save FILE replaces a file with standard input. Only the member's user can read it.
save() {
  (umask 077 && cat >"$1.$$" && sync "$1.$$" && mv "$1.$$" "$1") || die "cannot write $1"
}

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

# retry SECONDS COMMAND... repeats a command until it succeeds. Bash ignores errexit inside that command.
retry() {
  local deadline=$((SECONDS + $1)) pause=0.02 tries=0
  until "${@:2}"; do
    ((SECONDS < deadline)) || return 1
    ((++tries < 20)) || pause=0.2
    sleep $pause
  done
}

# await SECONDS WHAT COMMAND... is retry, but exits if the time runs out.
await() { retry "$1" "${@:3}" || die "timed out after $1s waiting for $2"; }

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
  "$@"
}

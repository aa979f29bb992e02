# What the replication commands of all built-in Programs share. Only sets with failover have this file.
#
# A member's role is kept in $run, which a restart in place preserves and every other start empties. A member therefore
# starts read-only and detached, and a server that crashes resumes its role without supd.
account=supd_replication

# extend FUNCTION... keeps each function of program.sh as plain_FUNCTION, so that it can be redefined.
extend() {
  local name
  for name; do eval "plain_$(declare -f "$name")"; done
}

# save FILE replaces a file with standard input. Only the member's user can read it.
save() {
  (umask 077 && cat >"$1.$$")
  sync "$1.$$"
  mv "$1.$$" "$1"
}

# role prints detached, replica or primary.
role() { if [ -e "$run/role" ]; then echo "$(<"$run/role")"; else echo detached; fi; }
set_role() { save "$run/role" <<<"$1"; }

synchronous() { [ "$SUP_SYNC" = true ]; }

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

# replication COMMAND runs one of the five commands, or the readiness probe.
replication() {
  has 'rejoin|follow|detach|promote|status|ready' "$1" || die "unknown replication command: $1"
  need_password
  prepare "$@"
  "$1"
}

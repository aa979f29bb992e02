# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Each step of a rejoin has one fault. A step is a program together with the lines that have called it, on the member or in
# MariaDB's donor. Each attempt continues with the data that the previous one has left, until a whole rejoin meets no new step.
#
# The variable fault is fail or hang, situation selects the member's data, and landmark is a program that must be among the steps.
faults=$top/faults
step_limit=120

intercept_programs() {
  local dir programs
  mkdir -p "$faults/tried"
  install faulty-command.sh "$faults/command"
  for dir in ${path//:/ } "$versions"/*/bin; do
    mkdir -p "$faults/root$dir"
    programs=("$dir"/*)
    printf '%s\0' "${programs[@]/#/$faults/root}" | xargs -0 -n 500 sh -c 'tee "$@" <faulty-command.sh && chmod +x "$@"' sh >/dev/null
  done
  path=$faults/root${path//:/:$faults/root} versions=$faults/root$versions

  cat >"$faults/trace.sh" <<'SCRIPT'
set -o functrace
trap 'export CALLERS="${FUNCNAME[*]} at $LINENO ${BASH_LINENO[*]}"' DEBUG
SCRIPT
  variables=("FAULTS=$faults" "BASH_ENV=$faults/trace.sh")
}

# create_situation leaves a primary, and saves the volumes of the member that rejoins.
create_situation() {
  member=1
  start_set
  case $situation in
  logical-copy) as_root 0 'SET sql_log_bin = 0; DROP FUNCTION mysql.supd_backup_size' ;;
  replica)
    join 1
    crash 1
    ;;
  rewind)
    join 1
    complete 1
    run 1 detach
    insert 0 999
    crash 0
    promote 1
    member=0
    ;;
  esac

  write
  prepare $member
  mkdir saved
  cp -a $member/{var,data} saved
}

restore_situation() {
  rm -rf "${member:?}"/{var,data}
  cp -a saved/* $member
  is_fresh=true
}

has_ended() { exited "$attempt" >/dev/null; }
has_met_fault() { [ -s "$faults/current" ] || has_ended; }
has_left_nothing() { ! pgrep -a --runstates D,R,S,T -s "$attempt"; }

# kill_leftovers does what the keeper does after each command. There are usually none.
kill_leftovers() { kill -KILL -- "-$attempt" 2>/dev/null || true; }

# stays FILE SECONDS succeeds if a file does not grow for that long.
stays() {
  local size
  size=$(stat -c %s "$1")
  sleep "$2"
  prints "$size" stat -c %s "$1"
}

# is_blocked succeeds if each shell of the attempt waits for a program, so none can print progress.
is_blocked() {
  local shell
  stays "$faults/recorded" 0.3 || return 1
  for shell in $(pgrep -s "$attempt" -f program-replication); do pgrep -P "$shell" >/dev/null || return 1; done
}

# time_out ends the attempt as supd does, once it shows no more progress. The scripts measure that every two seconds.
time_out() {
  is_blocked || step_limit=30 eventually stays progress 5
  kill -TERM -- "-$attempt" 2>/dev/null || has_ended
  eventually has_ended
}

# try_rejoin sets status.
try_rejoin() {
  prepare $member
  ln -sf "$faults/command" $member/opt/supd-program/lib/supd-db
  : >"$faults/current"
  [ "$fault" != hang ] || flock "$hang"
  mkdir "$faults/armed"

  become $member /usr/bin/setsid program-replication rejoin >progress 2>$member/log &
  attempt=$!
  eventually has_met_fault
  rm -df "$faults/armed"
  step "$(grep . "$faults/current" || echo 'no fault')"

  if [ "$fault" = hang ] && ! has_ended; then time_out; fi
  flock -u "$hang"
  eventually has_ended
  status=0
  wait "$attempt" || status=$?
  kill_leftovers
  eventually has_left_nothing
  attempt=''
}

# end_attempt keeps the scenario's exit status for cleanup.
end_attempt() {
  local status=$?
  [ -z "$attempt" ] || kill_leftovers
  flock -u "$hang"
  return $status
}

verify_replica() {
  local variables=("FAULTS=$faults")
  launch $member
  eventually run $member follow
  write
  complete $member
  crash $member
}

intercept_programs
exec {hang}>"$faults/hang"
attempt='' is_fresh=true
trap 'set +e; trap - ERR; end_attempt; cleanup' EXIT
create_situation

while true; do
  try_rejoin
  case $status in
  0)
    verify_replica
    if $is_fresh && [ ! -s "$faults/current" ]; then break; fi
    restore_situation
    ;;
  3)
    grep -q 'cannot reuse .*rewind' $member/log || report_failure "$(<"$faults/current") has cost the member its data: $(tail -n 1 $member/log)"
    restore_situation
    ;;
  *)
    [ -s "$faults/current" ] || fail "an attempt without a fault has exited with status $status"
    [[ $fault = hang || -s $member/log ]] || report_failure "$(<"$faults/current") has ended the rejoin without a message"
    is_fresh=false
    ;;
  esac
done

tried=("$faults"/tried/*)
step "${#tried[@]} steps have had a fault"
[[ ${tried[*]} = *"/$landmark in "* ]] || fail "no step has run $landmark"
[ ! -e failures ] || fail "some faults were handled wrongly"

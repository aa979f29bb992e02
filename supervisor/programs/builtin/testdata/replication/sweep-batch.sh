# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Takes a set through its life with the settings in the variable batch. supd halts a change that fails on the first replica, so this
# drops such settings. It writes the others to the file result, and they must not break anything.
# shellcheck source=/dev/null
. ./settings.sh
read -ra remaining <<<"$batch"
members='0 1'

# values N prints NAME=VALUE for each setting of a server. The application overrides the defaults that would stop its own writes.
case $image in
postgres)
  export PGOPTIONS='-c default_transaction_read_only=off -c default_transaction_isolation=read\ committed -c client_min_messages=error'
  PGOPTIONS+=' -c statement_timeout=0 -c idle_session_timeout=0'
  values() { client "$1" "SELECT name || '=' || setting FROM pg_settings WHERE name <> 'max_slot_wal_keep_size'"; } # it follows the free space
  ;;
mariadb)
  insert() { client "$1" "SET autocommit = 1; INSERT INTO t VALUES ($2)"; }
  values() { as_root "$1" 'SHOW GLOBAL VARIABLES' | tr '\t' =; }
  ;;
redis)
  options=(--requirepass app)
  values() { cli "$1" CONFIG GET '*' | paste -d= - -; }
  ;;
esac

declare_batch() { declare_settings "$(printf '%s\n' "${@//+/ }" | sed -E 's/^([^=]*)=(.*)/"\1": "\2"/' | paste -sd,)"; }

# has_values N FILE expects the member's values of the batch to be those in a file, except for the names in the file pending.
has_values() {
  printf '%s\n' "${remaining[@]%%=*}" | { grep -vxFf <(tr ' :' '\n' <pending) || true; } | sed 's/.*/^&=/' >compared
  values "$1" >current
  diff <(grep -f compared "$2" | sort) <(grep -f compared current | sort) || fail "member $1 has other values than in $2"
}

# screen TEST SETTING... adds the settings with which a test passes to the array passed. It first suspects those that a failure names.
screen() {
  local test=$1 setting named=() others=()
  shift
  (($#)) || return 0
  declare_batch "${passed[@]}" "$@"
  if "$test" &>reason; then
    passed+=("$@")
    return
  elif [ $# = 1 ]; then
    step "halted: $1: $(tail -n 2 reason | cut -c-300 | paste -s)"
    return
  fi

  local reason name
  reason=$(grep -v 'only a restart can' reason) || true
  for setting; do
    name=${setting%%=*}
    if [[ ${reason//[- ]/_} = *"${name//-/_}"* ]]; then named+=("$setting"); else others+=("$setting"); fi
  done
  ((${#named[@]} && ${#others[@]})) || others=("${@:1:$#/2}") named=("${@:$#/2+1}")
  screen "$test" "${others[@]}"
  screen "$test" "${named[@]}"
}

keep_passing() {
  passed=()
  local setting loaded=() waiting=() # a setting that has waited for the restart is more likely to break it
  for setting in "${remaining[@]}"; do
    if grep -qsw "${setting%%=*}" pending; then waiting+=("$setting"); else loaded+=("$setting"); fi
  done
  screen "$1" "${loaded[@]}"
  screen "$1" "${waiting[@]}"
  remaining=("${passed[@]}")
  echo "${remaining[*]}" >result
  declare_batch "${remaining[@]}"
}

reloads() { configure 1 && run 1 ready; }

stop_replica() { [ -z "${pids[1]-}" ] || stop 1; }

# restarts prints the replica's errors if it does not become available.
restarts() {
  local deadline
  stop_replica
  : >1/log
  prepare 1
  spawn 1

  deadline=$((SECONDS + step_limit / 2))
  until { listens 1 && run 1 follow && reports 1 streaming=true && run 1 ready; } &>last; do
    if ((SECONDS > deadline)) || exited "${pids[1]}" >/dev/null; then
      grep -E 'ERROR|FATAL| # ' 1/log | tail -n 5
      crash 1 # it may not respond to a shutdown
      return 1
    fi
    sleep 0.5
  done
  configure 1
}

replicates() {
  write
  complete 0 1
  eventually reports "$primary" replicas=1
  eventually lacks "$primary" weakened
}

rebuild() {
  stop "$1"
  rm -r "${top:?}/$1"/{var,data}
  join "$1"
  replicates
}

switch_over() {
  local former=$primary
  stop "$former"
  eventually run $((1 - former)) detach
  position $((1 - former)) >/dev/null
  promote $((1 - former))
  join "$former"
  replicates
}

start_set
protect 1
values 1 >original
echo "$batch" >result

step "the replica and then the primary load ${#remaining[@]} settings"
keep_passing reloads
configure 1 2>/dev/null | tee pending
values 1 >reloaded
configure 0 &>>0/log
replicates

step "the replica restarts, and has the values that the reload gave it"
keep_passing restarts
stop_replica
join 1
configure 0 &>>0/log
replicates
(has_values 1 reloaded) || differs=true

step "the set switches over, and rebuilds a replica"
switch_over
rebuild 0
switch_over

step "an undo withdraws ${#remaining[@]} settings"
declare_batch
configure 1 | tee pending
configure 0 &>>0/log
(has_values 1 original) || differs=true
replicates
stop 1
join 1
replicates
[ -z "${differs-}" ]

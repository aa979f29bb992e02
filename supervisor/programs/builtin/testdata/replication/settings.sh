# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Functions for the scenarios about declared settings. A scenario defines value N NAME, which prints a running server's value.

# declare_settings SETTINGS takes the members of a JSON object.
declare_settings() { if [ -n "$1" ]; then declare_set "{\"settings\": {$1}}"; else declare_set ''; fi; }

# loads N SETTINGS [PENDING] expects the member to load settings, and to report the same at a second attempt.
loads() {
  local output
  declare_settings "$2"
  for _ in 1 2; do
    output=$(configure "$1") || fail "member $1 cannot load $2"
    [ "${output#pending-restart: }" = "${3-}" ] || fail "member $1 has printed '$output' for $2, want the pending settings '${3-}'"
  done
}

rejects_settings() { rejects "$1" "{\"settings\": {$2}}" "$3"; }

# has_value N NAME VALUE...
has_value() {
  local n=$1 got
  shift
  while (($#)); do
    got=$(value "$n" "$1")
    [ "$got" = "$2" ] || fail "member $n has $1 = $got, want $2"
    shift 2
  done
}

# prepare_alone N SETTINGS is prepare for a set without failover.
prepare_alone() {
  declare_settings "$2"
  prepare "$1"
  rm "$top/$1/opt/supd-program/bin/replication.sh"
  sed -i '/^\. .bin.replication.sh$/d' "$top/$1"/opt/supd-program/bin/*
}

restart_alone() {
  stop "$1"
  prepare_alone "$1" "$2"
  launch "$1"
}

# has_notice N TEXT
has_notice() { grep -q "$2" "$1/opt/supd-program/run/supd-notices"; }

# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# No server of a member opens the files of a later series. The host has only one series, so the scenario edits the record.

start_set
protect 1

step "rejoin asks for a rebuild before its temporary server starts"
stop 1
grep -Eqx '[0-9]+\.[0-9]+' 1/var/lib/mysql/.supd-series
echo 99.1 >1/var/lib/mysql/.supd-series
needs_rebuild 1 'a later series'

step "a former primary does not start either"
crash 0
echo 99.1 >0/var/lib/mysql/.supd-series
prepare 0
spawn 0
eventually grep -q 'not started because MariaDB 99.1 has written the files' 0/log
eventually exited "${pids[0]}"

#!/bin/sh
# client.sh DATABASE COMMAND: what TestLabDatabases does to a database, typed on one of the laboratory's hosts. DATABASE.sh beside it
# says how; to add a database, write one. It sets
#
#   example   its definition below configs/examples; the README beside that is followed, command for command
#   set       the definition's name
#   more      how many members it is scaled to, and back
#   hosts     how many hosts so many members need, where that is not one each
#   client    Debian's packages that its client needs (a,b), beside those that the README installs
#
# and has the functions
#
#   setup             once, when the set is ready for the first time: make the table
#   write N           write the number N; it ends well only when the database has acknowledged it
#   numbers MEMBER IP all numbers that this member has, one a line
#   change_leader     make another member the primary or leader. By default, a rolling restart forces an election
#   writes FIRST      only where write is slow to start: FIRST and on, each printed when it is acknowledged; for ever
#
# The name of an example with failover ends in -ha. Its file reads shared/failover.sh, which provides write.
#
# HERE is the host's own address, HOSTS has those of the first three hosts. A definition with fixed ports has one member on each.
# In TestLabMoves the members have addresses from a pool, and both variables list all of them.
set -u

setup() { :; }

change_leader() { supctl restart "$set" --wait --timeout 5m; }

writes() {
  n=$1
  while :; do
    if write "$n" >/dev/null; then echo "$n"; fi
    n=$((n + 1))
    sleep 0.1
  done
}

. "$(dirname "$0")/$1.sh"
shift
"$@"

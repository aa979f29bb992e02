# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Whatever statement waits for a replica, a copy can be made, and is not trusted if it already has the statement's effect.

# stall SQL removes the only replica's data, and runs a statement that then waits.
stall() {
  crash 1
  rm -r 1/var/lib/mysql
  limit=600 as_root 0 "$1" &
  waiter=$!
  eventually prints 1 as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE state LIKE 'Waiting for semi-sync ACK%'"
}

# copies_inexactly expects a new replica to complete the waiting statement.
copies_inexactly() {
  prepare 1
  quietly 1 rejoin
  launch 1
  eventually run 1 follow
  reports 1 broken=inexact-copy
  wait $waiter
}

has_exited() { run 0 status || true; exited "${pids[0]}"; }

start_set
as_root 0 'CREATE TABLE visits (n int) ENGINE = Aria'
protect 1

step "a waiting GRANT blocks neither the primary's status nor the copy"
stall 'GRANT SELECT ON app.visits TO app'
step_limit=60 eventually reports 0 blocked=replicas
copies_inexactly

step "a waiting write to an Aria table makes the copy inexact"
stall 'INSERT INTO visits VALUES (1)'
copies_inexactly

step "a statement whose lock blocks the copy ends with a restart of the primary, and no client learns of a commit"
stall 'CREATE PROCEDURE nothing() DO 0'
limit=600 insert 0 999 &
follower=$!
prepare 1
quietly 1 rejoin &
copy=$!
step_limit=90 eventually has_exited
fails wait "${pids[0]}"
fails wait $waiter
fails wait $follower
fails wait $copy

step "a client cannot take that lock again until the copy is complete"
retry_is_refused() { { client 0 'CREATE OR REPLACE PROCEDURE nothing() DO 0' 2>&1 || true; } | grep read-only; }
launch 0
limit=10 retry_is_refused
promote 0
reports 0 blocked=replicas
limit=10 retry_is_refused
join 1
lacks 1 broken
eventually lacks 0 blocked
as_root 0 'DELETE FROM t WHERE n = 999'
write
complete 1
prints 1 as_root 1 'SELECT COUNT(*) FROM visits'

step "the same holds for a copy through SQL behind a GRANT, which also copies a table and a function that the default settings would refuse"
run 1 detach
sync=false promote 0
as_root 0 "SET innodb_strict_mode = 0; CREATE TABLE wide (id INT PRIMARY KEY$(printf ', c%d VARCHAR(60)' {1..60})) CHARSET utf8mb4"
as_root 0 'SET GLOBAL log_bin_trust_function_creators = 1; CREATE FUNCTION two() RETURNS INT RETURN 2'
promote 0
use_sql_copies() { as_root 0 'SET sql_log_bin = 0; DROP FUNCTION mysql.supd_backup_size'; }
use_sql_copies
stall 'GRANT INSERT ON app.visits TO app'
prepare 1
quietly 1 rejoin &
copy=$!
step_limit=90 eventually has_exited
fails wait $waiter
fails wait $copy
fails wait "${pids[0]}"

launch 0
promote 0
use_sql_copies
join 1
reports 1 notice=logical-copy
prints 0 as_root 1 'SELECT COUNT(*) FROM wide'
prints 1 as_root 1 "SELECT COUNT(*) FROM information_schema.ROUTINES WHERE routine_name = 'two'"
write
complete 1

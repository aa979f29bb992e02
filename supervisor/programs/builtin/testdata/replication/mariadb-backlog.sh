# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A returning primary commits while its replica is still applying a backlog.

start_set
protect 1

step "a trigger holds up the replica, in a way that ending its sessions does not help"
as_root 1 "SET sql_log_bin = 0; SET GLOBAL slave_run_triggers_for_rbr = YES, max_error_count = 1;
  DELIMITER //
  CREATE TRIGGER slow BEFORE INSERT ON t FOR EACH ROW WHILE @@global.max_error_count = 1 DO DO SLEEP(0.1); END WHILE//"
write
write
eventually reports 1 notice=long-statement

step "the primary returns during the election"
crash 0
run 1 detach
start_primary 0
run 1 follow
write
fails holds 1 >/dev/null

as_root 1 'SET GLOBAL max_error_count = DEFAULT'
complete 0 1
eventually reports 1 "position=$(position 0) streaming=true"
lacks 1 long-statement

# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Only the primary runs scheduled events, and they follow its role.

notices() { cat "$top/$1/opt/supd-program/run/supd-notices"; }
runs_on() { as_root "$1" "SELECT COUNT(DISTINCT job) FROM runs WHERE server = @@server_id"; }
check_events() { expire "$1" events && run "$1" status; }
has_states() { check_events "$1" && prints "$2" as_root "$1" 'SELECT GROUP_CONCAT(status ORDER BY name) FROM mysql.event'; }
definitions() { as_root "$1" 'SELECT name, definer, modified, character_set_client, collation_connection FROM mysql.event ORDER BY name'; }

step "a copy of a database with root's event stays a replica"
declare_set '{"settings": {"event_scheduler": "true", "log_bin_trust_function_creators": "1"}}'
start_set
client 0 'CREATE TABLE runs (id SERIAL, job TEXT, server BIGINT); CREATE TRIGGER mark BEFORE INSERT ON runs FOR EACH ROW SET NEW.server = @@server_id'
as_root 0 "CREATE EVENT a_copied ON SCHEDULE EVERY 1 SECOND DO INSERT INTO runs (job) VALUES ('copied')"
protect 1
configure 1
prints OFF as_root 1 'SELECT @@event_scheduler'

step "a replica learns which events are enabled"
client 0 "SET NAMES latin1; CREATE EVENT b_replicated ON SCHEDULE EVERY 1 SECOND DO INSERT INTO runs (job) VALUES ('replicated');
  CREATE EVENT c_disabled ON SCHEDULE EVERY 1 SECOND DISABLE DO INSERT INTO runs (job) VALUES ('disabled');
  CREATE EVENT d_once ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO INSERT INTO runs (job) VALUES ('once')"
eventually has_states 1 ENABLED,ENABLED,DISABLED,SLAVESIDE_DISABLED
diff <(definitions 0) <(definitions 1)
eventually prints 2 runs_on 0
prints 0 runs_on 1
lacks 1 broken

step "a primary ends its events before it shuts down"
as_root 0 "DELIMITER //
  CREATE EVENT endless ON SCHEDULE EVERY 1 DAY DO LOOP INSERT INTO runs (job) VALUES ('endless'); END LOOP"
eventually prints 3 runs_on 0
as_root 0 'DROP EVENT endless' # its run continues
stop 0
grep -E 'Event Scheduler: Stopped|Normal shutdown' 0/log | tail -n 1 | grep 'Normal shutdown'
fails grep 'shutting down with' 0/log

step "the events follow a switchover, except for the one that runs once"
eventually run 1 detach
position 1
sync=false
promote 1
eventually prints 2 runs_on 1
check_events 1
notices 1 | grep -x 'events-stopped app.d_once'

step "the former primary runs none"
join 0
prints OFF as_root 0 'SELECT @@event_scheduler'
write
complete 0
lacks 0 broken

step "a scheduler that a user starts on a replica is turned off"
as_root 1 'DROP EVENT a_copied' # read_only would not stop root's event
write
complete 0
as_root 0 'SET GLOBAL event_scheduler = ON'
run 0 status
prints OFF as_root 0 'SELECT @@event_scheduler'

step "the events follow a failover, in their latest state"
client 1 'ALTER EVENT b_replicated DISABLE; ALTER EVENT c_disabled ENABLE'
eventually has_states 0 DISABLED,ENABLED,SLAVESIDE_DISABLED
prints 0 runs_on 0
crash 1
eventually run 0 detach
position 0
promote 0
eventually prints disabled as_root 0 'SELECT DISTINCT job FROM runs WHERE server = @@server_id'

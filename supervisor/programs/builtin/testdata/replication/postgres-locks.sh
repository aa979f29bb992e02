# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A session that waits for the lock of one table is not an outage.

arguments=(-c max_prepared_transactions=1)
start_set
client 0 'CREATE TABLE side (n int)'
client 0 "BEGIN; LOCK side IN SHARE MODE; PREPARE TRANSACTION 'holder'"
limit=300 client 0 'INSERT INTO side VALUES (1)' &
waiter=$!

eventually prints 1 client 0 "SELECT count(*) FROM pg_locks WHERE waitstart < now() - interval '10s'"
write
lacks 0 blocked
client 0 "ROLLBACK PREPARED 'holder'"
wait $waiter

# postgres: clients on all hosts find the primary and write to it. Each replica is read directly.
example=postgres/postgres.hcl
set=postgres
more=5
client=

# This runs as a host's root, who may run commands in members.
setup() { supctl exec postgres-0 -- psql -qc 'CREATE TABLE numbers (n bigint PRIMARY KEY)' -c "CREATE ROLE app LOGIN PASSWORD 'app'" -c 'GRANT ALL ON numbers TO app'; }

psql=$(printf "%s\n" /usr/lib/postgresql/*/bin/psql | tail -n 1)

write() { PGPASSWORD=app PGCONNECT_TIMEOUT=3 $psql -Xqc "INSERT INTO numbers VALUES ($1)" "host=$(echo $HOSTS | tr ' ' ,) user=app dbname=postgres target_session_attrs=read-write tcp_user_timeout=5000"; }

numbers() { PGPASSWORD=app PGCONNECT_TIMEOUT=$read_timeout $psql -XAtqc 'SELECT n FROM numbers' "host=$2 user=app dbname=postgres"; }

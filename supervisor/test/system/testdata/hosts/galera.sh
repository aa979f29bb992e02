# galera: each host's client writes to the member there. Each member is asked for the rows that the cluster has committed.
example=galera/galera.hcl
set=galera
more=4
client=openssl # its README runs this

setup() {
  supctl exec galera-0 -- mariadb -e "CREATE DATABASE IF NOT EXISTS d; CREATE TABLE d.numbers (n BIGINT PRIMARY KEY); CREATE USER app@'%' IDENTIFIED BY 'app'; GRANT ALL ON d.* TO app@'%'"
}

sql() { timeout "${3:-10}" mariadb --no-defaults --host="$1" --user=app --password=app --connect-timeout="${3:-3}" -NBe "$2" d; }

write() { sql "$HERE" "INSERT INTO numbers VALUES ($1)"; }

numbers() { sql "$2" 'SET SESSION wsrep_sync_wait = 1; SELECT n FROM numbers' $read_timeout; }

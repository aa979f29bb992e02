# mysql: clients on all hosts find the primary and write to it. Each replica is read directly.
example=mysql/program.yaml
set=mysql
more=4
client=openssl,stunnel4 # its README runs openssl, and stunnel4 lets it share a lab image with galera

setup() {
  supctl exec mysql-0 -- mariadb -e "CREATE DATABASE IF NOT EXISTS d; CREATE TABLE d.numbers (n BIGINT PRIMARY KEY); CREATE USER app@'%' IDENTIFIED BY 'app'; GRANT ALL ON d.* TO app@'%'"
}

sql() { timeout "${3:-10}" mariadb --no-defaults --host="$1" --user=app --password=app --connect-timeout="${3:-3}" -NBe "$2" d; }

write() {
  for at in $HOSTS; do
    sql "$at" "INSERT INTO numbers VALUES ($1)" && return
  done
  return 1
}

numbers() { sql "$2" 'SELECT n FROM numbers' $read_timeout; }

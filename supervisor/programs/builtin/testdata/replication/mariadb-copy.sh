# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A new replica is an exact copy, whichever way it is made.

waiting_commits() { prints "$1" as_root "$primary" "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE info LIKE 'INSERT%' AND time >= 1"; }

# While the file wrappers/hang exists, the next backup takes its lock and then hangs.
mkdir -m 0777 wrappers
cat >wrappers/mariadb-backup <<SCRIPT
#!/bin/bash
[ "\$2" = --backup ] && rm "$top/wrappers/hang" 2>/dev/null || PATH=$path exec mariadb-backup "\$@"
PATH=$path exec mariadb --no-defaults --protocol=socket "\$4" "\$5" -e 'BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT; DO SLEEP(3600)'
SCRIPT
chmod +x wrappers/mariadb-backup
path=$top/wrappers:$path

start_set
load_realistic 0
as_root 0 "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
  CREATE TABLE numbers (id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, g FLOAT(9,4), d DOUBLE, n DECIMAL(40,20), b BIT(64), u BIGINT ZEROFILL,
    twice DOUBLE AS (f * 2) STORED, hidden FLOAT INVISIBLE DEFAULT 7654321);
  INSERT INTO numbers (id, f, g, d, n, b, u) VALUES (0, 1234567, 12345.6789, PI(), 1 / 3, ~0, ~0), (1, 51.507351, NULL, 1e-300, -1, 0, 1);
  CREATE TABLE strings (a VARCHAR(20), l TEXT CHARSET latin1, w CHAR(3) CHARSET utf16, j TEXT CHARSET cp932, b LONGBLOB, e ENUM('2', '1'),
    s SET('x', 'y'), o JSON, p POINT, i INET6, v INET4, u UUID, z TEXT COMPRESSED);
  INSERT INTO strings VALUES ('NULL', 'é\t\n', '😀', 0xED40, REPEAT(0x00FF, 600000), '1', 'x,y', '[1]', POINT(1, 2), '::1', '1.2.3.4', UUID(), 'z'),
    ('', '', '', '', '', 'invalid', '', NULL, NULL, NULL, NULL, NULL, '');
  CREATE TABLE times (d DATE, t TIME(6), a DATETIME(3), s TIMESTAMP(6) NULL, y YEAR) ENGINE = Aria;
  INSERT INTO times VALUES (NOW(), '-100:00:00.5', NOW(3), NOW(6), 2001), (0, 0, 0, 0, 0);
  CREATE TABLE prices (p FLOAT) WITH SYSTEM VERSIONING;
  CREATE TABLE periods (p INT, s TIMESTAMP(6) AS ROW START, e TIMESTAMP(6) AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING;
  CREATE TABLE by_id (p INT, s BIGINT UNSIGNED AS ROW START, e BIGINT UNSIGNED AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING;
  INSERT INTO prices VALUES (1234567); UPDATE prices SET p = 2;
  INSERT INTO periods (p) VALUES (1); DELETE FROM periods;
  INSERT INTO by_id (p) VALUES (1);
  CREATE TABLE \`o'd\`\`d é\` AS SELECT 1 AS \`a;b\`;
  CREATE TABLE Prices AS SELECT 1 AS other;
  CREATE SEQUENCE counter NOCACHE; DO NEXTVAL(counter);
  CREATE FUNCTION one() RETURNS INT DETERMINISTIC RETURN 1;
  CREATE VIEW ones AS SELECT one() FROM numbers;
  CREATE DEFINER = app FUNCTION two() RETURNS INT DETERMINISTIC RETURN 2;
  CREATE DEFINER = app VIEW twos AS SELECT two();
  CREATE ROLE reporting; GRANT SELECT, EXECUTE ON app.* TO reporting;
  CREATE DEFINER = reporting VIEW threes AS SELECT one() + two() FROM twos;
  CREATE PROCEDURE nothing() DO 1;
  CREATE USER narrow; GRANT EXECUTE ON FUNCTION two TO narrow; GRANT EXECUTE ON PROCEDURE nothing TO narrow; GRANT SELECT (f) ON numbers TO narrow;
  CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO DO 1;
  CREATE TRIGGER zero BEFORE INSERT ON numbers FOR EACH ROW SET NEW.f = 0"
contents="CHECKSUM TABLE strings, times, prices, Prices, periods, \`o'd\`\`d é\` EXTENDED;
  SELECT id, f + 0e0, g + 0e0, d, n, b + 0, u, twice, hidden + 0e0 FROM numbers; SELECT p, row_start, row_end FROM prices FOR SYSTEM_TIME ALL;
  SELECT p FROM by_id; SELECT * FROM counter, ones, twos, threes; SELECT trigger_name FROM information_schema.TRIGGERS; SELECT name FROM mysql.event;
  SELECT user, routine_name, proc_priv FROM mysql.procs_priv ORDER BY 1, 2; SHOW GRANTS FOR narrow; SHOW GRANTS FOR app; SHOW GRANTS FOR reporting"
contents() { as_root "$1" "$contents" && checksums "$1"; }
is_exact() { diff <(contents 0) <(contents "$1"); }

step "a copy of the rows exits if it cannot dump a view"
as_root 0 'SET sql_log_bin = 0; DROP FUNCTION mysql.supd_backup_size'
as_root 0 'CREATE TABLE dropped (n INT); CREATE VIEW invalid AS SELECT n FROM dropped; DROP TABLE dropped'
prepare 1
fails quietly 1 rejoin
grep -q 'failed to dump the primary' 1/log
as_root 0 'DROP VIEW invalid'

step "without a donor on the primary, a new replica copies the rows and says so"
join 1
reports 1 notice=logical-copy
contents 0 >contents0
contents 1 >contents1
diff <(grep -v app.by_id contents0) <(grep -v app.by_id contents1) # its transaction IDs belong to one server
crash 1
rm -r 1/var/lib/mysql

step "an interrupted copy leaves nothing behind"
stop 0
start_primary 0 # with a new server ID, which makes the GTID that mariadb-backup records wrong
as_root 0 'CREATE TABLE dropped (n INT); CREATE VIEW invalid AS SELECT n FROM dropped; DROP TABLE dropped'
stop 0
start_primary 0
prepare 1
mkfifo progress
(become 1 setsid program-replication rejoin) >progress 2>>1/log &
grep -m 1 '^progress=[0-9]*/[0-9]*$' progress
kill -KILL -- "-$!"
eventually prints offer ls 0/opt/supd-program/run/.supd-outbox-db-0

step "a backup that hangs with its lock does not block the primary"
touch wrappers/hang
quietly 1 rejoin &
copy=$!
eventually prints 1 as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE info LIKE 'DO SLEEP(3600)'"
limit=60 insert 0 $((acknowledged + 1))
acknowledged=$((acknowledged + 1))
wait $copy
rm -r 1/var/lib/mysql

step "a physical copy is exact despite an invalid view"
protect 1
lacks 1 notice
is_exact 1

step "a copy is possible while commits wait for it, and then acknowledges them"
crash 1
rm -r 1/var/lib/mysql
commits=()
for n in 1 2 3; do
  limit=600 insert 0 $((acknowledged + 1)) &
  commits+=($!)
  acknowledged=$((acknowledged + 1))
  eventually waiting_commits $n
done
join 1
for commit in "${commits[@]}"; do wait "$commit"; done
lacks 1 notice
complete 1
is_exact 1

step "a copy that has the effect of a waiting RENAME only acknowledges commits, until an exact one replaces it"
as_root 0 "CREATE TABLE price SELECT 'old' AS v; CREATE TABLE next_price SELECT 'new' AS v"
crash 1
rm -r 1/var/lib/mysql
limit=600 as_root 0 'RENAME TABLE price TO swapped, next_price TO price, swapped TO next_price' &
swap=$!
eventually prints 1 as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE state LIKE 'Waiting for semi-sync ACK%'"
prepare 1
quietly 1 rejoin
launch 1
eventually run 1 follow
reports 1 'streaming=false broken=inexact-copy'
wait $swap
lacks 1 position
write
join 2
prints new as_root 2 'SELECT v FROM price'
lacks 2 broken
run 1 detach
lacks 1 position
crash 1
needs_rebuild 1 'was copied while'

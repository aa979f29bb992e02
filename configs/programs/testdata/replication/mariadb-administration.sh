# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Replicas are exact copies, and an administrator's actions neither lose data nor go unnoticed.
start_set

step "a new replica is an exact copy"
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
  CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO DO 1;
  CREATE TRIGGER zero BEFORE INSERT ON numbers FOR EACH ROW SET NEW.f = 0"
protect 1
contents="CHECKSUM TABLE strings, times, prices, Prices, periods, \`o'd\`\`d é\` EXTENDED;
  SELECT id, f + 0e0, g + 0e0, d, n, b + 0, u, twice, hidden + 0e0 FROM numbers; SELECT p, row_start, row_end FROM prices FOR SYSTEM_TIME ALL;
  SELECT p FROM by_id; SELECT * FROM counter, ones; SELECT trigger_name FROM information_schema.TRIGGERS; SELECT name FROM mysql.event"
for n in 0 1; do as_root $n "$contents" >contents$n; done
diff contents0 contents1

step "weakened settings are reported and restored"
for change in 0:rpl_semi_sync_master_enabled=0 0:rpl_semi_sync_master_timeout=1 0:sync_binlog=0 1:read_only=0; do
  IFS=':=' read -r n name value <<<"$change"
  before=$(as_root "$n" "SELECT @@$name; SET GLOBAL $name = $value")
  reports "$n" "weakened=$name"
  prints "$before" as_root "$n" "SELECT @@$name" || fail "$name was not restored"
  lacks "$n" weakened
done

step "a replica whose SQL thread was stopped applies its relay log in an election"
as_root 1 'STOP SLAVE SQL_THREAD'
write
run 1 detach
eventually reports 1 position
holds 1

step "commits wait again after a short timeout has expired"
as_root 0 'SET GLOBAL rpl_semi_sync_master_timeout = 1'
write
reports 0 weakened
as_root 0 "SHOW STATUS LIKE 'Rpl_semi_sync_master_status'" | grep -w ON
follow 1
complete 1

step "a replica that cannot apply stops acknowledging"
as_root 1 'FLUSH PRIVILEGES'
write
eventually reports 1 broken=sql-error-1950
for n in 1 2 3; do limit=600 client 0 "INSERT INTO Prices VALUES ($n)" & done
eventually prints 3 as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE info LIKE 'INSERT%' AND time >= 1"

step "a new replica ends the wait of those commits"
join 2
commits() {
  if exited "${pids[0]}"; then launch 0; fi
  run 0 status && prints 0 as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE info LIKE 'INSERT%'"
}
eventually commits
write
complete 2

step "a server that refuses the probe's login is ready"
as_root 0 'SET sql_log_bin = 0; ALTER USER supd_admin@localhost ACCOUNT LOCK'
fails run 0 status
run 0 ready
crash 0
fails run 0 ready

step "the broken replica has no position after its relay log is discarded"
run 1 detach
for statement in 'START SLAVE' 'STOP SLAVE; RESET SLAVE ALL'; do
  as_root 1 "$statement"
  lacks 1 position
  reports 1 broken
done

step "a forced failover can promote that replica"
promote 1

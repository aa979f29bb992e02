\set ON_ERROR_STOP on
CREATE EXTENSION pgaudit;

\! mkdir -m 0700 /var/lib/postgresql/cold && chown --reference="$PGDATA" /var/lib/postgresql/cold
CREATE TABLESPACE cold LOCATION '/var/lib/postgresql/cold';
CREATE TABLE shop.old_invoice TABLESPACE cold AS TABLE shop.invoice;
CREATE INDEX ON shop.old_invoice (number) TABLESPACE cold;

CREATE TABLE shop.visit (n int) PARTITION BY LIST (n);
SET synchronous_commit = off;
SELECT format('CREATE TABLE shop.visit_%s PARTITION OF shop.visit FOR VALUES IN (%1$s)', n) FROM generate_series(1, 2000) n
\gexec
RESET synchronous_commit;
INSERT INTO shop.visit SELECT generate_series(1, 2000);

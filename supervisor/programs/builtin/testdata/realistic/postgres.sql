\set ON_ERROR_STOP on
BEGIN;
CREATE SCHEMA shop;
SET LOCAL search_path = shop;

CREATE TYPE mood AS ENUM ('sad', 'calm', 'glad');
CREATE TYPE address AS (street text, number int);
CREATE DOMAIN percentage AS numeric(5, 2) CHECK (VALUE BETWEEN 0 AND 100);

CREATE TABLE every_type (
  id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  small smallint, big bigint, exact numeric, single real, double double precision, cash money, share percentage,
  flag boolean, bits bit varying(16), fixed char(4), words text, bytes bytea,
  day date, clock time, moment timestamptz, local_moment timestamp, span interval,
  token uuid, document jsonb, raw_document json, host inet, hardware macaddr,
  list int[], period tstzrange, place point, lexemes tsvector, mood mood, address address,
  doubled numeric GENERATED ALWAYS AS (exact * 2) STORED
);
INSERT INTO every_type VALUES (DEFAULT,
  -32768, 9223372036854775807, 12345678901234567890.0123456789, 1234567, 51.50735123456789, 19.99, 99.95,
  true, B'1011', 'ab', E'quote '' backslash \\ tab \t newline \n', '\x00ff1a0d0a',
  '2024-02-29', '23:59:59.999999', '2024-03-31 02:30:00.123456+02', '1969-12-31 23:59:59', '1 year 2 days 3.5 seconds',
  'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a": [1, 2.50, null]}', '{"b":  1, "b": 2}', '2001:db8::1/64', '08:00:2b:01:02:03',
  '{1,NULL,3}', '[2024-01-01 00:00+00,)', '(51.507351,-0.127758)', 'fat:2 rat:3', 'glad', ('Main Street', 7));
INSERT INTO every_type (exact, single, double, moment, words) VALUES ('NaN', '-Infinity', '-0', 'infinity', '');
INSERT INTO every_type DEFAULT VALUES;
INSERT INTO every_type (words) SELECT string_agg(md5(n::text), '') FROM generate_series(1, 5000) n; -- stored out of line

CREATE SEQUENCE invoice_number START 1000 INCREMENT 10;
CREATE TABLE customer (id serial PRIMARY KEY, name text NOT NULL UNIQUE, tags text[]);
CREATE TABLE invoice (
  number bigint PRIMARY KEY DEFAULT nextval('shop.invoice_number'),
  customer int NOT NULL REFERENCES customer ON DELETE CASCADE,
  total numeric(12, 2) NOT NULL
);
CREATE INDEX ON customer USING gin (tags);
CREATE INDEX ON invoice (customer) WHERE total > 100;

-- These tables have no key, and reading has duplicate rows.
CREATE TABLE audit (invoice bigint, action text, at timestamptz DEFAULT clock_timestamp());
CREATE TABLE reading (at int, value real) PARTITION BY RANGE (at);
CREATE TABLE old_reading PARTITION OF reading FOR VALUES FROM (MINVALUE) TO (500);
CREATE TABLE new_reading PARTITION OF reading DEFAULT;

CREATE FUNCTION record_change() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO shop.audit (invoice, action) VALUES (NEW.number, TG_OP);
  RETURN NEW;
END $$;
CREATE TRIGGER record_change AFTER INSERT OR UPDATE ON invoice FOR EACH ROW EXECUTE FUNCTION record_change();

INSERT INTO customer (name, tags) SELECT 'customer ' || n, ARRAY['group ' || n % 7] FROM generate_series(1, 200) n;
INSERT INTO invoice (customer, total) SELECT n % 200 + 1, n * 1.37 FROM generate_series(1, 1000) n;
UPDATE invoice SET total = total + 1 WHERE customer % 10 = 0;
INSERT INTO reading SELECT n / 2, 1234567 + n / 2 FROM generate_series(0, 1999) n;

CREATE VIEW balance AS SELECT name, sum(total) AS total FROM customer JOIN invoice ON invoice.customer = customer.id GROUP BY name;
CREATE MATERIALIZED VIEW best_customer AS SELECT * FROM balance ORDER BY total DESC LIMIT 10;
CREATE UNLOGGED TABLE scratch AS SELECT generate_series(1, 100) AS n;
CREATE TABLE attachment AS SELECT lo_from_bytea(0, decode(repeat('00ff', 5000), 'hex')) AS content;

CREATE ROLE shop_reader;
CREATE ROLE shop_auditor LOGIN PASSWORD 'auditor' IN ROLE shop_reader CONNECTION LIMIT 5;
CREATE ROLE shop_clerk LOGIN PASSWORD 'clerk';
ALTER ROLE shop_clerk SET search_path = shop;
GRANT USAGE ON SCHEMA shop TO shop_reader, shop_clerk;
GRANT SELECT ON ALL TABLES IN SCHEMA shop TO shop_reader;
GRANT ALL ON ALL TABLES IN SCHEMA shop TO shop_clerk;
GRANT ALL ON ALL SEQUENCES IN SCHEMA shop TO shop_clerk;
COMMIT;

SET NAMES utf8mb4;
CREATE DATABASE shop CHARACTER SET utf8mb4;
USE shop;

CREATE TABLE every_type (
  id INT AUTO_INCREMENT PRIMARY KEY,
  tiny TINYINT, big BIGINT UNSIGNED, exact DECIMAL(40, 10), single FLOAT, twice DOUBLE, bits BIT(12),
  fixed_text CHAR(4), legacy VARCHAR(20) CHARACTER SET latin1, words MEDIUMTEXT, bytes VARBINARY(16), picture BLOB,
  day DATE, clock TIME(6), moment TIMESTAMP(6) NULL, local_moment DATETIME(6), vintage YEAR,
  token UUID, document JSON, host INET6, place POINT, mood ENUM('sad', 'calm', 'glad'), colors SET('red', 'green', 'blue'),
  doubled DECIMAL(41, 10) AS (exact * 2) STORED,
  hidden INT INVISIBLE DEFAULT 7
);
INSERT INTO every_type VALUES (NULL,
  -128, 18446744073709551615, 12345678901234567890.0123456789, 1234567, 51.50735123456789, b'101100000001',
  'ab', 'café', 'quote '' backslash \\ tab \t newline \n 日本語 🙂', x'00ff1a0d0a', x'00005c27',
  '2024-02-29', '-838:59:59.000000', '2024-03-31 02:30:00.123456', '1000-01-01 00:00:00.000001', 1901,
  'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a": [1, 2.50, null]}', '2001:db8::1', POINT(51.507351, -0.127758), 'glad', 'red,blue', DEFAULT);
INSERT INTO every_type (single, twice, words, day, hidden) VALUES (51.507351, 1.7976931348623157e308, '', '0000-00-00', 8);
INSERT INTO every_type () VALUES ();
INSERT INTO every_type (words) VALUES (REPEAT(MD5('stored off the page'), 5000));

-- The inserts call NEXTVAL themselves. MariaDB does not replicate a sequence that is the default of a table with a trigger.
CREATE SEQUENCE invoice_number START WITH 1000 INCREMENT BY 10;
CREATE TABLE customer (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(40) NOT NULL UNIQUE, remark TEXT, FULLTEXT (remark));
CREATE TABLE invoice (
  number BIGINT PRIMARY KEY,
  customer INT NOT NULL,
  total DECIMAL(12, 2) NOT NULL,
  FOREIGN KEY (customer) REFERENCES customer (id) ON DELETE CASCADE
);

-- These tables have no key, and reading has duplicate rows. A replica finds their rows by comparing all columns.
CREATE TABLE audit (invoice BIGINT, action VARCHAR(10), at DATETIME(6) DEFAULT NOW(6));
CREATE TABLE reading (at INT, value FLOAT) PARTITION BY RANGE (at) (PARTITION old VALUES LESS THAN (500), PARTITION new VALUES LESS THAN MAXVALUE);

CREATE TRIGGER record_insert AFTER INSERT ON invoice FOR EACH ROW INSERT INTO audit (invoice, action) VALUES (NEW.number, 'INSERT');
CREATE TRIGGER record_update AFTER UPDATE ON invoice FOR EACH ROW INSERT INTO audit (invoice, action) VALUES (NEW.number, 'UPDATE');

INSERT INTO customer (name, remark) SELECT CONCAT('customer ', seq), CONCAT('member of group', seq % 7) FROM seq_1_to_200;
INSERT INTO invoice SELECT NEXTVAL(invoice_number), seq % 200 + 1, seq * 1.37 FROM seq_1_to_1000;
UPDATE invoice SET total = total + 1 WHERE customer % 10 = 0;
INSERT INTO reading SELECT seq DIV 2, 1234567 + seq DIV 2 FROM seq_0_to_1999;

CREATE TABLE price (id INT PRIMARY KEY, amount INT) WITH SYSTEM VERSIONING;
INSERT INTO price VALUES (1, 10), (2, 10);
UPDATE price SET amount = 20;
UPDATE price SET amount = 30 WHERE id = 1;
DELETE FROM price WHERE id = 2;

CREATE TABLE country (code CHAR(2) PRIMARY KEY, name VARCHAR(40)) ENGINE = Aria;
INSERT INTO country VALUES ('IS', 'Ísland'), ('JP', '日本');

CREATE FUNCTION with_tax(total DECIMAL(12, 2)) RETURNS DECIMAL(12, 2) DETERMINISTIC RETURN total * 1.2;
CREATE PROCEDURE bill(who INT, amount DECIMAL(12, 2)) INSERT INTO invoice VALUES (NEXTVAL(invoice_number), who, amount);
CREATE VIEW balance AS SELECT name, with_tax(SUM(total)) AS total FROM customer JOIN invoice ON invoice.customer = customer.id GROUP BY name;

CREATE ROLE shop_reader;
GRANT SELECT ON shop.* TO shop_reader;
CREATE USER shop_auditor@'%' IDENTIFIED BY 'auditor' WITH MAX_USER_CONNECTIONS 5;
GRANT shop_reader TO shop_auditor@'%';
CREATE USER shop_clerk@'%' IDENTIFIED BY 'clerk';
GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE ON shop.* TO shop_clerk@'%';

-- Each partition is a file, and mariadb-backup keeps all of them open.
CREATE TABLE shop.visit (n INT PRIMARY KEY) PARTITION BY HASH (n) PARTITIONS 2000;
INSERT INTO shop.visit SELECT seq FROM shop.seq_1_to_4000;

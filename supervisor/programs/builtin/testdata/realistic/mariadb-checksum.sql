SET NAMES utf8mb4;

-- CHECKSUM TABLE includes the history of a system-versioned table.
DELIMITER //
BEGIN NOT ATOMIC
  FOR t IN (
    SELECT CONCAT('`', table_schema, '`.`', REPLACE(table_name, '`', '``'), '`') AS name FROM information_schema.TABLES
    WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE')
      AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')
    ORDER BY 1
  ) DO
    EXECUTE IMMEDIATE CONCAT('CHECKSUM TABLE ', t.name, ' EXTENDED');
  END FOR;
END//
DELIMITER ;

SELECT 'view', table_schema, table_name, MD5(view_definition) FROM information_schema.VIEWS WHERE table_schema NOT IN ('mysql', 'sys') ORDER BY 2, 3;
SELECT 'trigger', trigger_schema, trigger_name, MD5(action_statement) FROM information_schema.TRIGGERS WHERE trigger_schema <> 'sys' ORDER BY 2, 3;
SELECT 'routine', db, name, MD5(body) FROM mysql.proc WHERE db NOT IN ('mysql', 'sys') ORDER BY 2, 3;

-- Each server creates supd's accounts and the local accounts for itself.
SELECT 'account', user, host, MD5(CONCAT_WS(' ', JSON_VALUE(priv, '$.authentication_string'), JSON_VALUE(priv, '$.access')))
FROM mysql.global_priv WHERE user NOT LIKE 'supd\_%' AND host IN ('%', '') ORDER BY 2, 3;
SELECT 'grant', user, db, CONCAT(select_priv, insert_priv, update_priv, delete_priv, execute_priv) FROM mysql.db ORDER BY 2, 3;

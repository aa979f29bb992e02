\set ON_ERROR_STOP on
SET timezone = 'UTC';
SET extra_float_digits = 3;

SELECT format($$SELECT %L, count(*), sum(hashtextextended(t::text, 0)::numeric) FROM ONLY %s t$$, oid::regclass, oid::regclass)
FROM pg_class
WHERE relkind IN ('r', 'm') AND relpersistence = 'p' AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema')
ORDER BY oid::regclass::text
\gexec

-- A replica's sequence is up to 32 values ahead of the primary's.
SELECT 'sequence', schemaname, sequencename, increment_by, last_value IS NOT NULL FROM pg_sequences ORDER BY 2, 3;
SELECT 'view', schemaname, viewname, md5(definition) FROM pg_views WHERE schemaname NOT IN ('pg_catalog', 'information_schema') ORDER BY 2, 3;
SELECT 'trigger', tgname, tgenabled, md5(pg_get_triggerdef(oid)) FROM pg_trigger WHERE NOT tgisinternal ORDER BY 2, 4;
SELECT 'account', rolname, md5(a::text) FROM pg_authid a WHERE rolname !~ '^pg_' ORDER BY 2;
SELECT 'large objects', count(*), md5(string_agg(data, '' ORDER BY loid, pageno)) FROM pg_largeobject;

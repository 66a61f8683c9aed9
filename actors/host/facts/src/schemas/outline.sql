-- Each table, view, routine and enumeration: its quoted name, kind, columns and outline, and whether a migration may be
-- altering it now. The outline must stay as release 0.12 computes it; objects.sql has the whole definitions.
WITH own AS (
    SELECT oid, nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$|_timescaledb)'
), locked AS (
    -- VACUUM, CLUSTER and REFRESH take this lock too, and change no definition.
    SELECT relation FROM pg_locks l JOIN pg_class r ON r.oid = relation
    WHERE mode = 'AccessExclusiveLock' AND relkind <> 'm'
      AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
      AND NOT EXISTS (SELECT FROM pg_stat_activity s WHERE s.pid = l.pid AND (
          backend_type = 'autovacuum worker' OR state = 'active' AND query ~* '^\s*(vacuum|cluster)\M[^;]*;?\s*$'))
)
SELECT format('%I.%I', nspname, relname), relkind::text, a.names, concat(
    a.definition,
    (SELECT string_agg(concat(conname, contype, conkey, conbin), ',' ORDER BY conname) FROM pg_constraint WHERE conrelid = c.oid),
    (SELECT string_agg(concat(adnum, adbin), ',' ORDER BY adnum) FROM pg_attrdef WHERE adrelid = c.oid),
    (SELECT string_agg(indkey::text, ',' ORDER BY indkey::text) FROM pg_index WHERE indrelid = c.oid AND indisunique),
    (SELECT string_agg(tgname, ',' ORDER BY tgname) FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal),
    (SELECT sum(hashtext(ev_action::text)) FROM pg_rewrite WHERE ev_class = c.oid),
    c.oid IN (SELECT relation FROM locked)
), c.oid IN (SELECT relation FROM locked)
FROM pg_class c JOIN own ON own.oid = relnamespace, LATERAL (
    SELECT string_agg(attname, E'\t' ORDER BY attnum) AS names,
           string_agg(concat_ws(' ', attname, atttypid, atttypmod, attnotnull), ',' ORDER BY attnum) AS definition
    FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
) a
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT relispartition
UNION ALL
SELECT format('%I.%I()', nspname, proname), 'routine', '', sum(hashtext(concat(proargtypes, prosrc)))::text, false
FROM pg_proc JOIN own ON own.oid = pronamespace GROUP BY 1
UNION ALL
SELECT enumtypid::regtype::text, 'enumeration', '', string_agg(enumlabel, ',' ORDER BY enumsortorder), false FROM pg_enum GROUP BY 1

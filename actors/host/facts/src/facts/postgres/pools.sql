WITH sessions AS (
  SELECT usesysid, datid,
         state = 'idle' AND application_name NOT ILIKE 'hale%'
           AND query !~* '(^|;|[*]/)\s*LISTEN\s' AS is_idle
  FROM pg_stat_activity WHERE backend_type = 'client backend'
)
SELECT NULL::text AS "user", NULL::text AS database,
       current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
         - coalesce(current_setting('reserved_connections', true)::int, 0) AS "limit",
       count(*) AS total, count(*) FILTER (WHERE is_idle) AS idle
FROM sessions
UNION ALL
SELECT rolname::text, NULL, rolconnlimit, count(*), count(*) FILTER (WHERE is_idle)
FROM pg_roles r JOIN sessions ON usesysid = r.oid WHERE rolconnlimit > 0 GROUP BY rolname, rolconnlimit
UNION ALL
SELECT NULL, datname::text, datconnlimit, count(*), count(*) FILTER (WHERE is_idle)
FROM pg_database d JOIN sessions ON datid = d.oid WHERE datconnlimit > 0 GROUP BY datname, datconnlimit

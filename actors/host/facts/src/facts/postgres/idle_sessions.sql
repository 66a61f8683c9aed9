-- Follows session_state.sql. $2 and $3 are the role and the database of the pool, if it has one.
-- $4 matches the spared applications. An idle psql without state is not at work, so it can be a leak.
SELECT a.pid, round(extract(epoch FROM now() - a.state_change)::numeric, 3)::float8 AS idle_seconds,
       r.rolsuper AS is_superuser
FROM pg_stat_activity a JOIN pg_roles r ON r.oid = a.usesysid
WHERE a.backend_type = 'client backend' AND a.state = 'idle'
  AND a.usename = coalesce($2::name, a.usename) AND a.datname = coalesce($3::name, a.datname)
  AND (r.rolsuper OR NOT r.rolreplication)
  AND (a.application_name !~* $4 OR a.application_name = 'psql')
  AND NOT EXISTS (SELECT FROM with_state s WHERE s.pid = a.pid)
ORDER BY r.rolsuper, a.state_change
LIMIT 1000

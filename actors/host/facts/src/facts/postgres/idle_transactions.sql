-- Follows session_state.sql.
, waits AS (
  SELECT DISTINCT blocker, pid FROM pg_stat_activity, unnest(pg_blocking_pids(pid)) AS blocker
  WHERE wait_event_type = 'Lock'
), queue AS (
  SELECT blocker, pid FROM waits WHERE blocker NOT IN (SELECT pid FROM waits)
  UNION
  SELECT queue.blocker, waits.pid FROM queue JOIN waits ON waits.blocker = queue.pid
)
SELECT a.pid, a.application_name AS application,
       round(extract(epoch FROM now() - a.state_change)::numeric, 3)::float8 AS idle_seconds,
       (SELECT count(*) FROM queue WHERE blocker = a.pid) AS blocks,
       EXISTS (SELECT FROM with_state s WHERE s.pid = a.pid) AS has_state,
       r.rolsuper AS is_superuser
FROM pg_stat_activity a JOIN pg_roles r ON r.oid = a.usesysid
WHERE a.backend_type = 'client backend' AND a.state LIKE 'idle in transaction%'
  AND NOT r.rolsuper AND NOT r.rolreplication
ORDER BY blocks DESC, a.state_change
LIMIT 200

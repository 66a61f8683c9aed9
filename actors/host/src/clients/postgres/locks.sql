-- Each blocked session with each of its blockers. A prepared transaction has PID 0. A role without
-- `pg_read_all_stats` sees every row, but not the ports and times of other roles.
SELECT w.pid AS waiter, w.client_port AS waiter_port, p.pid AS blocker, b.client_port AS blocker_port,
  coalesce(b.usename::text, b.backend_type, 'a prepared transaction or background process') AS role
FROM pg_catalog.pg_stat_activity w
CROSS JOIN LATERAL pg_catalog.unnest(pg_catalog.pg_blocking_pids(w.pid)) AS p(pid)
LEFT JOIN pg_catalog.pg_stat_activity b ON b.pid = p.pid
WHERE w.pid IN (SELECT pid FROM pg_catalog.pg_locks WHERE NOT granted)
  AND coalesce(w.query_start < pg_catalog.clock_timestamp() - interval '400ms', true)

WITH roots AS (
  SELECT 'base' AS root
  UNION
  SELECT concat_ws('/', 'pg_tblspc', space, version)
  FROM pg_ls_dir('pg_tblspc', true, false) AS space, pg_ls_dir('pg_tblspc/' || space, true, false) AS version
  WHERE version LIKE concat('PG_', current_setting('server_version_num')::int / 10000, '%')
)
SELECT array_agg(DISTINCT d.oid || '/' || substring(file FROM '^t[0-9]+_')) AS files
FROM roots, pg_database d, pg_ls_dir(root || '/' || d.oid, true, false) AS file
WHERE file ~ '^t[0-9]+_'

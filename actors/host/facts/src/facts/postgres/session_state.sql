-- Defines `with_state`, the sessions whose clients would lose something. $1 lists the files of temporary tables.
WITH RECURSIVE temporary_files AS (
  SELECT split_part(file, '/', 1)::oid AS datid, substring(file FROM 't([0-9]+)_')::int AS backend
  FROM unnest($1::text[]) AS file
), temporary_tables AS (
  SELECT DISTINCT c.relowner AS owner, substring(n.nspname FROM '[0-9]+$')::int AS backend
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relpersistence = 't'
), with_state AS (
  SELECT pid FROM pg_locks
  WHERE granted AND locktype <> 'virtualxid'
    AND (locktype = 'advisory' OR mode NOT IN ('AccessShareLock', 'SIReadLock'))
  UNION
  SELECT pid FROM pg_stat_activity
  WHERE backend_xid IS NOT NULL
     OR query ~* '(^|;|[*]/|\n)\s*(LISTEN|PREPARE(?!\s+TRANSACTION\M)|EXECUTE|DECLARE|FETCH|MOVE)\M'
     OR query ~* '\m(CREATE(\s+OR\s+REPLACE)?|INTO)\s+((GLOBAL|LOCAL)\s+)?TEMP(ORARY)?\s|\mpg_temp[.]'
  UNION
  -- PostgreSQL 16 and later map a temporary table to its session.
  SELECT pg_stat_get_backend_pid(id) FROM pg_stat_get_backend_idset() AS id
  WHERE current_setting('server_version_num')::int >= 160000
    AND id IN (SELECT backend FROM temporary_tables UNION SELECT backend FROM temporary_files)
  UNION
  -- On older servers it counts for every session that could have created it: those of its owner in the connected
  -- database, and all sessions of another database.
  SELECT a.pid FROM pg_stat_activity a
  WHERE current_setting('server_version_num')::int < 160000
    AND CASE WHEN a.datname = current_database()
             THEN EXISTS (SELECT FROM temporary_tables t
                          WHERE pg_has_role(a.usesysid, t.owner, 'MEMBER')
                             OR t.owner IN (SELECT proowner FROM pg_proc WHERE prosecdef))
             ELSE a.datid IN (SELECT datid FROM temporary_files) END
)

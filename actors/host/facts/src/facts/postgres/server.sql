SELECT extract(epoch FROM clock_timestamp())::float8 AS read_at,
       pg_is_in_recovery() AS is_standby,
       current_setting('is_superuser')::boolean AS is_superuser,
       has_function_privilege('pg_ls_dir(text, boolean, boolean)', 'EXECUTE') AS may_list_files,
       coalesce((SELECT setting FROM pg_settings WHERE name = 'data_directory'), '') AS data_directory,
       (SELECT datname FROM pg_stat_database WHERE datname !~ '^template[01]$'
        ORDER BY tup_inserted + tup_updated DESC LIMIT 1) AS busiest_database,
       (SELECT count(*) FROM pg_stat_activity
        WHERE wait_event_type = 'Lock' AND state_change < now() - interval '1s') AS blocked_sessions

summary: Check that `postgres_psql` reaches the same server as `sql_query`.
steps:
  - name: server
    type: sql_query
    query: SELECT current_setting('port') AS port, extract(epoch FROM pg_postmaster_start_time())::text AS started
    fail_action: escalate
  - name: psql_reaches_server
    type: command
    argv: [runuser, -u, "${target.?user.orValue('postgres')}", --, psql, -XqAtw, --set=ON_ERROR_STOP=1,
      "${target.?psql_connect.orValue([])}", "--port=${checks.server.rows[0].port}", --dbname=postgres]
    env: { PGOPTIONS: -c search_path=pg_catalog -c role=none }
    stdin: SELECT extract(epoch FROM pg_postmaster_start_time())
    expect: result.stdout.trim() == checks.server.rows[0].started
    fail_action: escalate
    reason: If the server is on another host, grant the privilege to Hale's role.

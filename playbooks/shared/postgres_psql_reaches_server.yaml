summary: Check that `sql_query` reaches the same server with `as_owner` as with Hale's own login.
steps:
  - name: server
    type: sql_query
    query: SELECT current_setting('port') AS port, extract(epoch FROM pg_postmaster_start_time())::text AS started
    fail_action: escalate
  - name: psql_reaches_server
    type: sql_query
    as_owner: true
    port: ${checks.server.rows[0].port}
    query: SELECT extract(epoch FROM pg_postmaster_start_time())::text AS started
    expect: result.rows[0].started == checks.server.rows[0].started
    fail_action: escalate
    reason: If the server is on another host, grant the privilege to Hale's role.

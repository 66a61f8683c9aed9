# For custom playbooks only. Built-in ones use `sql_query` with `as_owner`.
summary: Run a statement with `psql`, as the target's `user` and with its `psql_connect` options.
parameters:
  sql: { type: text, description: The statement. Any name in it must be validated or quoted by the server. }
  database: { type: text, default: postgres, description: The database. It must be a plain name. }
  options: { type: text_list, default: [], description: Further options of psql. }
  prints: { type: text, default: "^", description: A regular expression that the output must match. }
steps:
  - name: psql
    type: command
    argv: [runuser, -u, "${target.?user.orValue('postgres')}", --, psql, -XqAtw, --set=ON_ERROR_STOP=1,
      "${target.?psql_connect.orValue([])}", "${with.options}", "--dbname=${with.database}"]
    # The database's owner must not choose the functions that a superuser calls.
    env: { PGOPTIONS: -c search_path=pg_catalog -c role=none }
    stdin: ${with.sql}
    expect: result.stdout.trim().matches(with.prints)

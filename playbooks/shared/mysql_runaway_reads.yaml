summary: Find read-only MySQL statements that have run for too long, except dumps and waiting ones.
parameters:
  seconds: { type: duration, description: The limit. }
  oldest_seconds: { type: duration, default: 1s, description: Accepted and ignored. }
  since: { type: text, default: "", description: Accepted and ignored. }
  spare_users: { type: text, description: A regular expression for the users to leave alone. }
steps:
  - name: mysql_runaway_reads
    type: mysql_query
    query: >
      SELECT id, time FROM information_schema.processlist
      WHERE command IN ('Query', 'Execute') AND id <> CONNECTION_ID() AND user NOT RLIKE ?
        AND info RLIKE '^[[:space:](]*(SELECT|WITH)[[:space:](]'
        AND info NOT RLIKE '(?s)SQL_NO_CACHE|WITH[[:space:]].*[)][[:space:]]*(UPDATE|DELETE)[[:space:]]'
        AND COALESCE(state, '') NOT LIKE 'Waiting for%lock%'
        AND time > ?
    bind: ["${with.spare_users}", "${with.seconds}"]
    expect: result.row_count > 0
    timeout: 3500ms

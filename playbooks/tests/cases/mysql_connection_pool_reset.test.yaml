defaults:
  service: { name: mariadb }
  facts:
    mysql:
      read_at: 1767225600
      pool: { limit: 151, total: 151, idle: 140, utilization: 1.0, is_full: true }
      idle_sessions: [{ id: 31 }, { id: 32 }]
  results:
    diagnose_connection_pool: { rows: [{ leaked: 135, recently_used: 5, threshold: 600 }] }
    still_idle: { rows: [{ id: 31 }] }

cases:
  - name: ends only the sessions that are still idle
    expect:
      outcome: runs
      steps: [still_idle, terminate_idle_connections]
      actions: { terminate_idle_connections: "[31]" }

  - name: leaves a pool under real load alone
    facts: { mysql: { pool: { idle: 10 } } }
    expect: { outcome: declines, because: pool_is_nearly_full_of_idle_sessions }

  - name: leaves recently used sessions alone
    results: { diagnose_connection_pool: { rows: [{ leaked: 5, recently_used: 135, threshold: 600 }] } }
    expect: { outcome: declines, because: diagnose_connection_pool }

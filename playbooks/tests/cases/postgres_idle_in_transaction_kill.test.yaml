defaults:
  service: { name: postgresql }
  facts:
    postgres:
      read_at: 1767225600
      pool: { total: 20 }
      idle_transactions: [{ pid: 101, idle_seconds: 900.0, blocks: 4, has_state: false }]
  results: { overdue: { row_count: 1, rows: [{ pid: 101, has_state: false }] } }

cases:
  - name: ends an abandoned transaction that has only read
    expect:
      outcome: runs
      steps: [terminate_forgotten_transactions]
      actions: { terminate_forgotten_transactions: "$1 = [101]" }

  - name: leaves uncommitted writes to the step that is a change
    results: { overdue: { rows: [{ pid: 101, has_state: true }] } }
    expect:
      outcome: runs
      steps: [terminate_transactions_with_state, terminate_forgotten_transactions]
      actions: { terminate_transactions_with_state: "$1 = [101]", terminate_forgotten_transactions: "$1 = []" }

  - name: gives a slow client time to commit
    results: { overdue: { row_count: 0, rows: [] } }
    expect: { outcome: declines, because: overdue }

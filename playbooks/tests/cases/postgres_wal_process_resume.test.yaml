defaults:
  service: { name: postgresql }
  facts: { postgres: { state: ready } }
  results: { wal_process_is_paused: { count: 1 }, rest_of_server_runs: { count: 0 } }

cases:
  - name: resumes a paused WAL receiver
    expect: { outcome: runs, steps: [resume], actions: { resume: CONT } }

  - name: does not replicate a deletion while its data is being saved
    results: { no_copy_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_copy_is_running }

  - name: leaves a server alone that is paused as a whole
    results: { rest_of_server_runs: { count: 2 } }
    expect: { outcome: declines, because: rest_of_server_runs }

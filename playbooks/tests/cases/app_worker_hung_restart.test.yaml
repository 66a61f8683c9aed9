defaults:
  service: { name: shop, unit: shop.service, worker_pattern: "gunicorn: worker" }
  facts:
    service: { is_running: true, is_suspended: false, pids: [500, 501, 502] }
    unit: { main_pid: 500 }
    cause: { kind: hung }
  results: { pattern_matches_only_its_workers: { count: 2, pids: [501, 502] } }

cases:
  - name: ends the hung workers
    expect: { outcome: runs, steps: [end_workers], actions: { end_workers: "gunicorn: worker" } }

  - name: does not end the workers of another service
    results: { pattern_matches_only_its_workers: { count: 3, pids: [501, 502, 730] } }
    expect: { outcome: declines, because: pattern_matches_only_its_workers }

  - name: does not end the master
    results: { pattern_matches_only_its_workers: { count: 3, pids: [500, 501, 502] } }
    expect: { outcome: declines, because: pattern_matches_only_its_workers }

  - name: leaves workers alone that wait for a database
    results: { waits_for_no_failed_peer: { blocked_on: ["10.0.0.5:5432"] } }
    expect: { outcome: declines, because: waits_for_no_failed_peer }

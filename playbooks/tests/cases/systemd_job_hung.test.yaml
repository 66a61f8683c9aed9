defaults:
  service: { name: sync, unit: sync.service }
  facts:
    process:
      pids: [410]
      cpu_ms: 900
      sent_payload_bytes: 5000
      socket_bytes: 9000
      io_bytes: 0
      peers: [{ port: 443 }]
    job: { is_running: true, running_seconds: 900.0, longest_run_seconds: 4.0, recent_runs: 30 }
    trigger: { type: timer, is_active: true }
    activity: { is_working: false }
  results:
    before:
      facts: { process: { pids: [410], cpu_ms: 900, sent_payload_bytes: 5000, socket_bytes: 9000, io_bytes: 0 } }

cases:
  - name: restarts a frequent job that waits on a silent connection
    expect: { outcome: runs, steps: [restart], actions: { restart: sync.service } }

  - name: does not interrupt a rare job
    facts: { job: { recent_runs: 0 } }
    expect: { outcome: declines, because: job_runs_often }

  - name: does not interrupt a query that a database is working on
    facts: { process: { peers: [{ port: 5432 }] } }
    expect: { outcome: declines, because: waits_on_a_connection }

  - name: does not interrupt a run of the usual length
    facts: { job: { longest_run_seconds: 600.0 } }
    expect: { outcome: declines, because: run_is_far_too_long }

defaults:
  service: { name: gitlab-runner, unit: gitlab-runner.service }
  facts:
    service: { can_restart: true, is_running: true }
    unit: { name: gitlab-runner.service, is_active: true, is_changing: false }
    cause: { kind: none }
  results: { is_disconnected: { exit: 1, stderr: "ERROR: Verifying runner... failed" }, runs_no_job: { count: 0 } }

cases:
  - name: restarts an idle runner that cannot reach its server
    expect: { outcome: runs, steps: [restart] }

  - name: does not abort a job
    results: { runs_no_job: { count: 1 } }
    expect: { outcome: declines, because: runs_no_job }

  - name: leaves a connected runner alone
    results: { is_disconnected: { exit: 0, stderr: Verifying runner... is alive } }
    expect: { outcome: declines, because: is_disconnected }

defaults:
  service: { name: report }
  incident:
    events:
      - kind: check_failed
        message: the report is 2 days old
        fields: { check: report-age, output: the report is 2 days old }
  facts:
    trigger:
      type: timer
      is_active: false
      is_enabled: true
      is_persistent: false
      activates: { unit: report.service, is_loaded: true, active_state: inactive }

cases:
  - name: starts the timer and runs the overdue job
    expect:
      outcome: runs
      steps: [start_timer, run_overdue_job]
      actions: { start_timer: report.timer, run_overdue_job: report.service }

  - name: does not run the job twice if the timer is persistent
    facts: { trigger: { is_persistent: true } }
    expect: { outcome: runs, steps: [start_timer] }

  - name: does not start a timer that was disabled
    facts: { trigger: { is_enabled: false } }
    expect: { outcome: declines, because: timer_is_enabled }

  - name: does not start it while the job's files are moved
    results: { no_copy_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_copy_is_running }

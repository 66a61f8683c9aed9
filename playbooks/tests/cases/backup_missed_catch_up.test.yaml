defaults:
  service: { name: backup, unit: backup.service }
  incident:
    events:
      - kind: check_failed
        message: the newest backup is 3 days old
        fields: { check: backup-age, output: the newest backup is 3 days old }
  facts:
    job: { is_running: false, is_failed: false, failure: none, blocker: unknown, is_backup: true }
    unit: { is_transient: false }
    trigger: { is_active: true }

cases:
  - name: runs a backup that its timer missed
    expect: { outcome: runs, steps: [run], actions: { run: backup.service } }

  - name: does not run a backup whose timer was stopped
    facts: { trigger: { is_active: false } }
    expect: { outcome: declines, because: timer_is_waiting }

  - name: does not run beside a backup or restore
    results: { no_backup_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_backup_is_running }

  - name: does not run once a backup has been made
    results: { still_overdue: { value: 0 } }
    expect: { outcome: declines, because: still_overdue }

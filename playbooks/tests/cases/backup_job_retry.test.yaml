defaults:
  service: { name: backup, unit: backup.service }
  facts:
    job: { is_running: false, is_failed: true, failure: unreachable, blocker: gone, is_backup: true }
    unit: { is_transient: false }
    trigger: { is_active: true }
  results: { no_backup_is_running: { count: 0 } }

cases:
  - name: runs the unit again once its server is back
    expect: { outcome: runs, steps: [run_unit], actions: { run_unit: backup.service } }

  - name: runs the configured command if the check finds no backup
    service: { backup_check: [/usr/local/bin/check-backup], backup_command: [/usr/local/bin/backup] }
    results: { backup_is_missing: { exit: 1 } }
    expect: { outcome: runs, steps: [run_command], actions: { run_command: nice -n 10 /usr/local/bin/backup } }

  - name: does not run beside a backup or restore
    results: { no_backup_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_backup_is_running }

  - name: waits until the server is back
    facts: { job: { blocker: present } }
    expect: { outcome: declines, because: cause_has_passed }

  - name: does not fill the target again
    service: { backup_check: [/usr/local/bin/check-backup], backup_target: /srv/backups }
    facts: { job: { failure: disk_full } }
    results: { room_for_two_backups: { count: 4, size_bytes: 8000000000, free_bytes: 3000000000, used_percent: 60.0 } }
    expect: { outcome: declines, because: room_for_two_backups }

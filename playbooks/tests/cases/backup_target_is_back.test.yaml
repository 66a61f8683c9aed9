defaults:
  service: { name: backup, unit: backup.service }
  facts:
    job: { is_running: false, is_failed: true, failure: missing_file, blocker: gone, is_backup: true }
    unit: { is_transient: false }
    trigger: { is_active: true }

cases:
  - name: runs once the disk is back with the earlier backups
    expect: { outcome: runs, steps: [run], actions: { run: backup.service } }

  - name: does not write into an empty mount point
    facts: { job: { blocker: present } }
    expect: { outcome: declines, because: target_is_back }

  - name: does not run while the earlier backups are copied back
    results: { no_copy_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_copy_is_running }

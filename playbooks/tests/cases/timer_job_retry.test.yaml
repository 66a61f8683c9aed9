defaults:
  service: { name: report, unit: report.service }
  facts:
    job:
      is_running: false
      is_failed: true
      failure: unreachable
      blocker: gone
      is_backup: false
      is_safe_to_repeat: true
    unit: { is_transient: false, hit_start_limit: true }
    trigger: { is_active: true }

cases:
  - name: runs a job again whose server is back
    expect: { outcome: runs, steps: [run], actions: { run: report.service } }

  - name: does not repeat a job that could do its work twice
    facts: { job: { is_safe_to_repeat: false } }
    expect: { outcome: declines, because: unit_allows_retries }

  - name: does not run a job whose timer was stopped
    facts: { trigger: { is_active: false } }
    expect: { outcome: declines, because: timer_is_not_stopped }

  - name: waits until the server is back
    facts: { job: { blocker: present } }
    expect: { outcome: declines, because: blocker_is_gone }

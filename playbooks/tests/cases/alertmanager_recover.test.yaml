defaults:
  service: { name: alertmanager, unit: prometheus-alertmanager.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: prometheus-alertmanager.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { config: { tested: true, valid: true }, truncated_log: { count: 0 } }

cases:
  - name: only restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: restores the last good configuration
    facts: { cause: { kind: bad_config } }
    results: { config: { valid: false }, last_good_is_valid: { tested: true, valid: true } }
    expect: { outcome: runs, steps: [set_config_aside, restore_last_good, restart] }

  - name: sets a truncated notification log aside
    results: { truncated_log: { count: 1 } }
    expect:
      outcome: runs
      steps: [set_notification_log_aside, restart]
      actions: { set_notification_log_aside: /var/lib/prometheus/alertmanager/nflog }

  - name: does not replace the configuration with another invalid one
    facts: { cause: { kind: bad_config } }
    results: { config: { valid: false }, last_good_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: last_good_is_valid }

  - name: does not restart into a crash loop without a known cause
    facts: { cause: { kind: crash_loop } }
    expect: { outcome: declines, because: can_be_repaired }

defaults:
  facts:
    disk: { used_percent: 96 }
    old_logs: { is_significant: true, files: [{ path: /var/log/shop/app.log.40.gz, age_days: 40 }] }

cases:
  - name: deletes the oldest logs first
    expect:
      outcome: runs
      steps: [delete_after_30_days, measure_again, delete_after_14_days]
      actions: { delete_after_30_days: /var/log/shop/app.log.40.gz }

  - name: keeps logs on a host with compliance rules
    tags: { compliance: pci }
    expect: { outcome: declines, because: no_compliance_rules }

  - name: keeps logs that logrotate retains on purpose
    facts: { old_logs: { files: [], holds: [{ path: /var/log/shop/app.log.40.gz, reason: retention }] } }
    expect: { outcome: declines, because: logs_may_be_deleted }

  - name: keeps logs while there is space
    facts: { disk: { used_percent: 85 } }
    expect: { outcome: declines, because: old_logs_fill_the_disk }

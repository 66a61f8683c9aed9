defaults:
  service: { name: shop, log_dir: /var/log/shop }
  facts:
    disk: { used_percent: 96 }
    log_files:
      is_significant: true
      bytes: 5000000000
      closed: [/var/log/shop/app.log.1]
      oversized: [/var/log/shop/app.log]

cases:
  - name: compresses the rotated log and cuts the current one
    expect:
      outcome: runs
      steps: [compress_closed_logs, cut_oversized_logs]
      actions: { compress_closed_logs: /var/log/shop/app.log.1, cut_oversized_logs: "keep_bytes=4194304" }

  - name: cuts nothing if only rotated logs are large
    facts: { log_files: { oversized: [] } }
    expect: { outcome: runs, steps: [compress_closed_logs] }

  - name: keeps debug logs while there is space
    facts: { disk: { used_percent: 55 } }
    expect: { outcome: declines, because: disk_is_full }

  - name: keeps an audit trail
    facts:
      log_files:
        bytes: 0
        closed: []
        oversized: []
        holds: [{ path: /var/log/shop/audit.log, reason: audit_trail }]
    expect: { outcome: declines, because: logs_may_be_shrunk }

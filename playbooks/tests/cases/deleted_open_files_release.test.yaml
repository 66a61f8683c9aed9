defaults:
  incident: { labels: { mount: /var } }
  facts:
    deleted_files: { is_significant: true, logs: [{ descriptor: /proc/700/fd/5, process: nginx, unit: nginx.service }] }

cases:
  - name: empties the deleted log and asks its writer to open a new one
    expect: { outcome: runs, steps: [empty_logs, reopen_nginx], actions: { empty_logs: /proc/700/fd/5 } }

  - name: keeps deleted files that are not logs
    facts: { deleted_files: { logs: [], holds: [{ path: /var/lib/shop/orders.db, reason: not_a_log }] } }
    expect: { outcome: declines, because: deleted_logs_are_open }

  - name: keeps deleted logs that are not what fills the disk
    facts: { deleted_files: { is_significant: false } }
    expect: { outcome: declines, because: deleted_logs_take_the_space }

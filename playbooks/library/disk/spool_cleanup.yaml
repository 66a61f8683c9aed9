metadata:
  name: spool_cleanup
  version: "2.0.0"
  summary: Delete old entries from a spool directory.
  description: >
    A spool or queue directory keeps growing because what should empty it is gone: print jobs, fax,
    undelivered messages, uploads to be processed or crash reports wait under /var/spool for weeks,
    the directory has more and more files and the disk fills up. Once a person agrees, deletes
    entries that have waited longer than anybody would still want them.
  tags: [disk, spool, queue, cleanup]
  impact: change
  idempotent: true
  proof: proven
  services: [cups, spool]
  not_when:
    - the spool is a mail queue that is only deferred
  signature:
    series:
      - { metric: disk.directory_files, direction: above }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_inodes_percent, direction: above }
    logs:
      - "B under /var/spool(/|$)"
      - "spool.*(full|no space|too many)"
  max_route: ask
  scope: host
  max_duration: 15m
  references:
    - https://refspecs.linuxfoundation.org/FHS_3.0/fhs/ch05s14.html

parameters:
  directory:
    type: text
    description: The spool directory.
    from: >-
      has(service.spool_dir) ? service.spool_dir : incident.top_consumers.filter(c, c.name.matches('/spool/'))[0].name
    pattern: "/[A-Za-z0-9_.@/-]*/spool/[A-Za-z0-9_.@/-]+"
  older_than_days:
    type: integer
    description: The age in days above which an entry is deleted.
    default: 14
    min: 1
    max: 3650

diagnose:
  - name: has_old_entries
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "3", -type, f,
      -mtime, "+${params.older_than_days}", -print, -quit]
    expect: result.stdout != ''
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_not_cron_or_mail
    type: condition
    condition: "!params.directory.matches('/spool/(cron|mail|postfix|exim4?|at)(/|$)')"
    fail_action: escalate
    reason: Crontabs and mail cannot be recreated.
  - name: still_has_old_entries
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "3", -type, f,
      -mtime, "+${params.older_than_days}", -print, -quit]
    expect: result.stdout != ''
    timeout: 2m

steps:
  - name: delete_old_entries
    type: file
    operation: sweep
    path: ${params.directory}
    depth: 3
    where: item.type == 'file' && item.age_seconds >= (params.older_than_days + 1) * 86400
    timeout: 10m
    fail_action: escalate
  - use: resume_blocked_writers

verification:
  - name: no_old_entries_remain
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "3", -type, f,
      -mtime, "+${params.older_than_days}", -print, -quit]
    expect: result.stdout == ''
    timeout: 2m
  - use: blocked_writers_resumed

no_rollback_reason: Deleted entries cannot be restored, so the playbook always needs approval.

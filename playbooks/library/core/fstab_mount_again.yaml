metadata:
  name: fstab_mount_again
  version: "2.0.0"
  summary: Mount a file system that /etc/fstab lists and that a service is missing.
  description: >
    A file system that fstab names is not mounted, and a service finds an empty directory where its data
    was: "No such file or directory" for files that were there, a health check of a web server that answers
    with HTTP status 404 for a page that was there, "is not a mount point", "is not mounted", the mount
    failed at boot or nobody mounted it again after a check of the disk. Mounts it as fstab
    says, unless something lies in the directory or somebody is at work, and checks that its service is
    well again.
  tags: [mount, fstab, disk, unmounted, data]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk reports I/O errors
    - fsck found errors that need a person
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: health_check_failed, status: [403, 404] }
    logs:
      - "no such file or directory"
      - "(is )?not (a mount ?point|mounted)"
      - "unit \\S+\\.mount failed"
      - "failed to mount|dependency failed for"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/fstab.5.html
    - https://man7.org/linux/man-pages/man8/mount.8.html

parameters:
  path:
    type: text
    description: The service's data directory.
    from: "has(service.mount) ? service.mount : has(service.data_dir) ? service.data_dir : ''"
    default: ""
    pattern: "(/[A-Za-z0-9_.@/-]+)?"
  is_backup:
    type: boolean
    description: Whether the service is a backup job, which is safe to run again.
    from: >-
      (service.?unit.orValue('') + ' ' + service.name).matches(
      '(?i)(^|[^a-z])(back-?ups?|(pg|mysql|db)?dumps?|snapshots?|restic|borg|borgmatic|duplicity|pgbackrest)([^a-z]|$)')
    default: false
  missing: { obsolete: true }

target: { path: "${params.path != '' ? params.path : '/'}" }

diagnose:
  - { name: data_is_not_mounted, type: condition, when: "params.path != ''", condition: has(facts.disk.missing_mount) }
  - name: incident_points_to_inactive_mount
    type: command
    when: params.path == ''
    argv: [systemctl, show, "--state=inactive,failed", "--property=Where,SourcePath", "*.mount"]
    expect: >-
      result.stdout.captures('Where=(/.+)\nSourcePath=/etc/fstab').exists(mount,
      incident.events.exists(e, e.message.contains(mount) || e.fields.?status.orValue(0) in [403, 404]))
  - name: something_was_just_unmounted
    type: command
    when: params.path == '' && incident.events.exists(e, e.fields.?status.orValue(0) in [403, 404])
    argv: [journalctl, _PID=1, --since=-2min, "--grep=[.]mount: (Deactivated successfully|Succeeded)", --quiet]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms
  - name: data_directory_is_empty
    type: command
    when: params.path != ''
    argv: [find, -H, "${params.path}", -maxdepth, "0", -empty]
    expect_exit: [0, 1]
    expect: result.stdout != '' || result.exit == 1

pre_execution_checks:
  - use: severity_warrants_action
  - { name: mounted, type: inspect, source: lines, path: /proc/1/mounts, select: "item.text.words()[1]" }
  - name: unmounted
    type: inspect
    source: lines
    path: /etc/fstab
    pattern: '^\s*[^#\s]\S*\s+(/[A-Za-z0-9_.@/-]+)\s'
    where: >-
      !(item.groups[0] in checks.mounted.items) && !item.text.matches('[\\s,]noauto([\\s,]|$)')
      && (params.path == '' || (params.path + '/').startsWith(item.groups[0] + '/'))
    select: item.groups[0]
    expect: result.count == 1
  - name: mount_point
    type: value
    values:
      path: checks.unmounted.items[0]
  - { name: mount_unit, type: command, argv: [systemd-escape, --path, --suffix=mount, "${checks.mount_point.path}"] }
  - name: was_just_unmounted
    type: journal
    when: params.path == ''
    unit: ${checks.mount_unit.stdout}
    pattern: Deactivated successfully|Succeeded
    expect: result.count > 0
    fail_action: escalate
    reason: Otherwise the service has worked without it, and is missing something else.
  - use: may_mount
    with: { path: "${checks.mount_point.path}" }
  - use: no_terminal_is_active
  - name: is_not_a_job_or_is_a_backup
    type: condition
    condition: facts.?unit.?type.orValue('') != 'oneshot' || params.is_backup
    fail_action: escalate
    reason: Another job may have done half of its work.

steps:
  - { name: mount, type: mount, operation: mount, path: "${checks.mount_point.path}", timeout: 1m }
  - { name: let_service_recover, type: wait, duration: 3s }
  - { name: measure_again, type: facts }
  - name: restart
    type: service
    when: has(facts.unit) && facts.unit.type != 'oneshot' && !facts.?health.?is_up.orValue(false)
    operation: restart
    timeout: 90s
    reason: Some services look for their data only when they start.
  - name: start_backup
    type: command
    when: has(facts.unit) && facts.unit.type == 'oneshot'
    argv: [systemctl, start, --no-block, --, "${facts.unit.name}"]

verification:
  - { name: stays_mounted, type: mount, path: "${checks.mount_point.path}", expect: result.mounted, hold: 2s }
  - use: service_is_healthy
    when: facts.?unit.?type.orValue('') != 'oneshot'
  - use: job_has_not_failed
    when: facts.?unit.?type.orValue('') == 'oneshot'

no_rollback_reason: The mount rolls itself back. A restart or a started backup cannot be undone.

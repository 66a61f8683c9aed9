metadata:
  name: service_user_restore
  version: "2.0.0"
  summary: Recreate a unit's deleted system user with its former IDs, and start the unit.
  description: >
    A service does not start any more, since the user that it runs as is gone: "Failed to determine user credentials:
    No such process", "Failed at step USER spawning", "status=217/USER", "systemd unit shop.service failed: result
    exit-code, exit status 217"; its health check gets connection refused. A clean-up of accounts deleted it. Makes
    the system user again, with the number, the group and the home that the last copy of the list of users has for it,
    so that its files are its own again, and starts the service.
  tags: [systemd, user, account, userdel, start]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the user of a person was deleted]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: 217 }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "failed to determine user credentials"
      - "step USER"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Exit%20Codes
    - https://man7.org/linux/man-pages/man8/useradd.8.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  former: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: user_is_unknown
    type: condition
    condition: has(facts.unit) && facts.unit.exit_status == 217
    weight: decisive
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: user_is_still_unknown
    type: condition
    condition: facts.unit.exit_status == 217 && facts.unit.user.matches('^[a-z_][a-z0-9_-]*$')
  - name: backup
    type: inspect
    source: lines
    path: [/etc/passwd-, /var/backups/passwd.bak]
    pattern: ^${facts.unit.user}:x:([1-9]\d{0,2}):([1-9]\d*):[^:]*:(/[\w.@/-]*):(\S*/(?:nologin|false|sh))$
    select: "{'uid': item.groups[0], 'gid': item.groups[1], 'home': item.groups[2], 'shell': item.groups[3]}"
    expect: result.count > 0
    fail_action: escalate
    reason: It needs its former ID to read its files. Only a system user with an ID below 1000 is restored.
  - name: name_and_id_are_free
    type: command
    argv: [getent, passwd, "${facts.unit.user}", "${checks.backup.items[0].uid}"]
    expect_exit: 2
    expect: result.stdout == ''
    fail_action: escalate
  - { name: group, type: command, argv: [getent, group, "${checks.backup.items[0].gid}"], expect_exit: [0, 2] }
  - name: memberships
    type: inspect
    source: lines
    path: /etc/group-
    pattern: ^([\w-]+):.*[:,]${facts.unit.user}(,|$)
    select: item.groups[0]
  - name: had_no_privileged_group
    type: condition
    condition: >-
      !(checks.memberships.items + [checks.group.stdout.capture('^[^:]*')]).exists(group,
      group.matches('^(root|sudo|wheel|admin|docker|lxd|libvirt|disk|shadow|kmem|staff)$'))
    fail_action: escalate

# If either command fails, it has created nothing, and the rollback could delete another account of that name.
steps:
  - name: create_group
    type: command
    when: checks.group.exit == 2
    argv: [groupadd, --system, --gid, "${checks.backup.items[0].gid}", --, "${facts.unit.user}"]
    fail_action: escalate
    reason: If the name is taken, a rollback would delete a group that this run did not create.
  - name: create_user
    type: command
    argv: [useradd, --system, --uid, "${checks.backup.items[0].uid}", --gid, "${checks.backup.items[0].gid}",
      --home-dir, "${checks.backup.items[0].home}", --no-create-home, --shell, "${checks.backup.items[0].shell}",
      --groups, "${checks.memberships.items.join(',')}", "${facts.unit.user}"]
    fail_action: escalate
    reason: If the name is taken, a rollback would delete a user that this run did not create.
  - use: start_service_or_job

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job" }
  - { use: job_has_not_failed, when: facts.unit.is_job }

rollback:
  - { name: stop, type: service, operation: stop, timeout: 90s }
  - { name: delete_user, type: command, undoes: create_user, argv: [userdel, --, "${facts.unit.user}"] }
  - name: delete_group
    type: command
    undoes: create_group
    argv: [groupdel, --, "${facts.unit.user}"]
    expect_exit: [0, 6]
    reason: userdel may already have deleted it.

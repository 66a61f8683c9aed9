metadata:
  name: mount_noexec_remount
  version: "2.0.0"
  summary: Remove a noexec option that /etc/fstab does not ask for, and start the service.
  description: >
    A service does not start any more, since no program may be run from the file system that it lies on: "Failed at
    step EXEC spawning /opt/shop/bin/shop: Permission denied", "systemd unit shop.service failed: result exit-code,
    exit status 203", though the file has its execute bit. Somebody, or a script that hardens hosts, remounted it with
    noexec, which fstab does not ask for. Lets programs be run from it again, and starts the service.
  tags: [mount, noexec, remount, permission denied, execute]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the program lost its execute bit
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: 203 }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "failed at step EXEC.*permission denied"
      - "failed to (execute|locate executable) .*permission denied"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/mount.8.html
    - https://man7.org/linux/man-pages/man5/fstab.5.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  shut: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - { name: program_was_not_executed, type: condition, condition: "facts.?unit.?exit_status.orValue(0) == 203" }
  - name: a_data_mount_is_noexec
    type: inspect
    source: lines
    path: /proc/1/mounts
    pattern: "[ ,]noexec[ ,]"
    select: item.text.words()[1]
    where: "!item.text.words()[1].matches('^/(tmp|home|run|dev|proc|sys|var/tmp|mnt|media)(/|$)')"
    expect: "result.items.exists(mount, facts.cause.?path.orValue(mount + '/').startsWith(mount + '/'))"

pre_execution_checks:
  - use: severity_warrants_action
  - { name: may_start, type: systemd_unit, unit: "${params.unit}", operation: may_start, fail_action: escalate }
  - name: is_still_down
    type: condition
    condition: facts.unit.main_pid == 0 && facts.unit.exit_status == 203
    retries: 5
  - { name: command, type: command, argv: [systemctl, show, --property=ExecStart, --, "${params.unit}"] }
  - { name: program, type: value, values: { path: "checks.command.stdout.capture('path=(/[^ ;]+)')" } }
  - name: mounts
    type: inspect
    source: lines
    path: /proc/1/mounts
    where: checks.program.path.startsWith(item.text.words()[1] + '/')
    # The longest mount point comes first, and of equal ones the latest.
    sort: -(size(item.text.words()[1]) * 100000 + item.number)
    select: item.text
    expect: result.count > 0 && result.items[0].matches('[ ,]noexec[ ,]')
    fail_action: escalate
  - name: mount
    type: value
    values: { path: "checks.mounts.items[0].words()[1]" }
    expect: >-
      result.path.matches('^/[A-Za-z0-9_.@/-]+$')
      && !result.path.matches('^/(tmp|home|run|dev|proc|sys|var/tmp|mnt|media)(/|$)')
    fail_action: escalate
    reason: On these file systems, noexec is a common hardening measure.
  - name: fstab_allows_programs
    type: command
    argv: [findmnt, --fstab, --noheadings, --output=OPTIONS, --mountpoint, "${checks.mount.path}"]
    expect: "!result.stdout.matches('(?m)(^|,)(noexec|users?|owner|group|r?bind)(,|$)')"
    fail_action: escalate
    reason: These options imply noexec, or inherit it from another mount.
  - use: no_terminal_is_active

steps:
  - name: allow_programs
    type: command
    argv: [nsenter, --target, "1", --mount, --,
      mount, --options-source=mtab, -o, "remount,bind,exec", "${checks.mount.path}"]
    reason: Other options, such as nosuid, are kept.
  - use: start_service_or_job

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job" }
  - { use: job_has_not_failed, when: facts.unit.is_job }

rollback:
  - name: restore_noexec
    type: command
    argv: [nsenter, --target, "1", --mount, --,
      mount, --options-source=mtab, -o, "remount,bind,noexec", "${checks.mount.path}"]
    undoes: allow_programs

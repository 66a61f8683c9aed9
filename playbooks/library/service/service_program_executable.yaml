metadata:
  name: service_program_executable
  version: "2.0.0"
  summary: Restore the execute bit of a unit's program, and start the unit.
  description: >
    A service does not start since the last deployment, because its program lost the execute bit: its health check gets
    connection refused, "systemd unit shop.service failed: result exit-code, exit status 203", "Failed at step EXEC
    spawning /opt/shop/bin/shop: Permission denied". An archive, a pipeline or an upload left the file with mode 644.
    Lets those who may read the program also run it, and starts the unit.
  tags: [systemd, deploy, permissions, execute, chmod]
  impact: change
  idempotent: true
  proof: tested
  services: []
  not_when: [the file system is mounted noexec, the program is gone]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events: [{ kind: health_check_failed, cause: refused }, { kind: unit_failed, exit_status: 203 }]
    logs:
      - "failed at step EXEC.*permission denied"
      - "failed to (execute|locate executable) .*permission denied"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Exit%20Codes
    - https://man7.org/linux/man-pages/man2/execve.2.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'

target: { unit: "${params.unit}" }

diagnose:
  - { name: exec_failed, type: condition, condition: facts.unit.exit_status == 203 }
  - name: exec_was_denied
    type: journal
    since: 15m
    pattern: (?i)(step EXEC|failed to execute|unable to execute|locate executable) .*permission denied
    expect: result.count > 0
    timeout: 3500ms
  - name: program_has_no_execute_bit
    type: inspect
    when: has(facts.cause.path)
    source: files
    path: ${[facts.cause.path]}
    follow: true
    where: item.type == 'file' && !item.permissions.contains('x')
    expect: result.count == 1
    reason: Otherwise, a closed directory or a `noexec` mount is the cause.

pre_execution_checks:
  - use: severity_warrants_action
  - name: exec_still_fails
    type: condition
    condition: facts.unit.main_pid == 0 && facts.unit.exit_status == 203
    retries: 5
  - use: unit_command_line
  - name: program
    type: inspect
    source: files
    path: ${checks.command.programs}
    follow: true
    where: item.type == 'file' && item.mode.matches('^0[46][046][04]$')
    select: "{'path': item.real_path, 'owner': item.owner, 'mode': item.mode}"
    expect: size(checks.command.programs) == 1 && result.count == 1
    fail_action: escalate
    reason: If some users can run it, the others were excluded on purpose. A world-writable file must not be run.
  - name: is_script_or_binary
    type: command
    argv: [head, --bytes=4, --, "${checks.program.items[0].path}"]
    expect: result.stdout.startsWith('#!') || result.stdout.contains('ELF')
    fail_action: escalate
  - name: file_system_allows_programs
    type: command
    argv: [findmnt, --task=1, --noheadings, --output=OPTIONS, --target, "${checks.program.items[0].path}"]
    expect: "!result.stdout.contains('noexec')"
    fail_action: escalate

# The `file` step refuses /usr. The owner runs chmod, so a link cannot redirect it to another user's file.
steps:
  - name: allow_readers_to_execute
    type: command
    argv: [runuser, -u, "${checks.program.items[0].owner}", --,
      chmod, "${checks.program.items[0].mode.replace('4', '5').replace('6', '7')}", "${checks.program.items[0].path}"]
    reverses: an execute bit was removed
  - use: start_service_or_job

verification:
  - { use: job_has_not_failed, when: facts.unit.is_job }
  - { use: service_is_healthy, when: "!facts.unit.is_job" }

rollback:
  - name: restore_mode
    type: command
    undoes: allow_readers_to_execute
    argv: [runuser, -u, "${checks.program.items[0].owner}", --,
      chmod, "${checks.program.items[0].mode}", "${checks.program.items[0].path}"]

metadata:
  name: alternative_choose_again
  version: "2.0.0"
  summary: Point a dangling alternative to the only installed version, and start the service.
  description: >
    A service does not start any more, since the command that it is run by leads nowhere: "Unable to locate executable
    '/usr/bin/java': No such file or directory", "Failed at step EXEC spawning", "env: 'node': No such file or
    directory", exit status 203 or 127. Somebody deleted an old version of Java, Node.js or another runtime by hand,
    and the link of update-alternatives in /etc/alternatives still points to it though a newer version is installed.
    Lets update-alternatives choose among those that are there, and starts the service.
  tags: [alternatives, java, runtime, link, dangling, upgrade]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [no other version is installed]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: [203, 127] }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "(step EXEC|failed to execute|locate executable) .*no such file"
      - "env: .*no such file"
      - "(java|node|python[0-9.]*|ruby|php): (command )?not found"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man1/update-alternatives.1.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  used: { obsolete: true }
  others: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: alternative_is_dangling
    type: inspect
    source: files
    path: /etc/alternatives/*
    where: item.type == 'link' && item.real_path == '' && !item.target.matches('^/usr/share/|/man/')
    select: item.name
    expect: result.count > 0
    measures: true
  - { name: program_was_not_found, type: condition, condition: "facts.unit.exit_status in [127, 203]" }

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - { name: command, type: command, argv: [systemctl, show, --property=ExecStart, --value, --, "${params.unit}"] }
  - name: programs
    type: value
    values:
      names: (checks.command.stdout + facts.log.lines.join(' ')).captures('(?:/bin/|\\benv:? \\W?)(\\w[\\w.+-]*)')
  - name: alternative
    type: inspect
    source: files
    path: /etc/alternatives/*
    where: item.type == 'link' && item.real_path == '' && item.name in checks.programs.names
    select: item.name
    expect: result.count == 1
    fail_action: escalate
    reason: The unit must need exactly one of the dangling alternatives.
  - name: choices
    type: command
    argv: [update-alternatives, --list, "${checks.alternative.items[0]}"]
    fail_action: escalate
  - name: one_version_is_installed
    type: inspect
    source: files
    path: ${checks.choices.stdout.lines()}
    follow: true
    where: item.type == 'file' && item.permissions.matches('^..x..x..x$')
    select: item.path
    expect: result.count == 1
    fail_action: escalate
    reason: An operator must install a version, or choose among several.

steps:
  - { name: select_version, type: command, argv: [update-alternatives, --auto, "${checks.alternative.items[0]}"] }
  - use: start_service_or_job

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job" }
  - { use: job_has_not_failed, when: facts.unit.is_job }

no_rollback_reason: update-alternatives cannot select the previous version, which no longer exists.

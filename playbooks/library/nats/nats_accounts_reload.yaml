metadata:
  name: nats_accounts_reload
  version: "2.0.0"
  summary: Reload NATS when it refuses a user that was added to its configuration.
  description: >
    NATS refuses a client whose user stands in its configuration: "Authorization Violation", 'authentication error -
    User "reports"', while the configuration was changed after the server last read it. A deploy or an administrator
    added the user or changed a password there, and nobody told the server. Reloads the configuration, which ends no
    connection of others, if nats-server accepts it and it names who is refused.
  tags: [nats, authorization, users, reload]
  impact: change
  requires: [systemctl >= 251]
  idempotent: true
  services: [nats]
  not_when: [the server is down for everybody, permissions violation]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "authorization violation"
      - "authentication error"
      - "nats.*(authentication|authorization) (failed|error)"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 5m
  references:
    - https://docs.nats.io/running-a-nats-service/configuration
    - https://docs.nats.io/running-a-nats-service/configuration/securing_nats/auth_intro

parameters:
  unit:
    type: text
    description: The server's unit.
    from: service.unit
    default: nats-server.service
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  file:
    type: text
    description: Its configuration file.
    default: /etc/nats-server.conf
    pattern: /etc(/[A-Za-z0-9_-]+)*/[A-Za-z0-9_-]+[.][a-z]+
  users: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: config_changed_since_start
    type: inspect
    source: files
    path: ${params.file}
    expect: "result.count == 1 ? result.items[0].age_seconds < facts.unit.uptime_seconds : null"
  - name: client_is_refused
    type: condition
    condition: incident.events.exists(e, e.message.matches('(?i)authorization violation|authentication error'))

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_reload
    type: condition
    condition: has(facts.unit) && facts.unit.is_active && facts.unit.can_reload
    fail_action: escalate
  - name: unit
    type: command
    argv: [systemctl, show, "--property=ExecStart,StateChangeTimestamp", --timestamp=unix, --, "${params.unit}"]
    expect: result.stdout.contains(' ' + params.file + ' ')
    fail_action: escalate
    reason: The unit must read this file.
  - name: changed_since_last_reload
    type: command
    argv: [stat, --format=%Y, --, "${params.file}"]
    expect: int(result.stdout.trim()) > int(checks.unit.stdout.capture('StateChangeTimestamp=@(\\d+)'))
    fail_action: escalate
    reason: If NATS has already read the file, it refuses the client on purpose.
  - name: config_is_settled
    type: inspect
    source: files
    path: ${params.file}
    expect: result.items[0].age_seconds >= 10
    fail_action: wait
    max_wait: 30s
    reason: A file that has just been written may be incomplete.
  - name: config_is_valid
    type: service
    operation: test_config
    argv: [nats-server, -t, -c, "${params.file}"]
    fail_action: escalate
  - { name: journal, type: journal, since: 10m, pattern: authentication error - User, limit: 20 }
  - name: log
    type: inspect
    source: lines
    path: ${service.?log_path.orValue('/var/log/nats-server.log')}
    tail: 32KiB
    pattern: authentication error - User .([\w-]+)
    select: item.groups[0]
  - name: refused
    type: value
    values: { users: "checks.log.items + checks.journal.lines.join(' ').captures('error - User .([\\\\w-]+)')" }
  - name: config_names_refused_user
    type: inspect
    source: lines
    path: ${params.file}
    pattern: ^\s*([^#/\s].*)?\buser(name)?\b
    where: item.text.captures('\\buser(?:name)?\\b\\W+([\\w-]+)').exists(user, user in checks.refused.users)
    select: item.number
    expect: result.count > 0
    fail_action: escalate
    reason: A reload would not admit a user that the file does not name.

steps:
  - { name: reload, type: service, operation: reload }

verification:
  - use: service_is_healthy
  - { use: check_passes, retry_delay: 4s }

no_rollback_reason: The configuration that NATS had before is no longer on disk.

metadata:
  name: nats_accounts_reload
  version: "1.1.0"
  description: >
    NATS refuses a client whose user stands in its configuration: "Authorization Violation", 'authentication error - User
    "reports"', while the configuration was changed after the server last read it. A deploy or an administrator
    added the user or changed a password there, and nobody told the server. Reloads the configuration, which ends no connection of
    others, if nats-server accepts it and it names who is refused.
  tags: [nats, authorization, users, reload]
  impact: change
  requires: [systemctl >= 251]
  idempotent: true
  services: [nats]
  not_when:
    - the server is down for everybody
    - permissions violation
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
    description: The unit of NATS.
    from: service.unit
    default: nats-server.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  file:
    type: text
    description: Its configuration.
    default: /etc/nats-server.conf
    pattern: "/etc(/[A-Za-z0-9_-]+)*/[A-Za-z0-9_-]+[.][a-z]+"
  users:
    type: text
    description: An awk program that prints the users whom a configuration names, as a regular expression over what the log says of the refused.
    default: >-
      /^[ \t]*(#|\/\/)/ { next } { rest = $0; while (match(rest, /(^|[^A-Za-z_])"?user(name)?"?[ \t]*[ \t:=][ \t]*["']?[A-Za-z0-9_-]+/)) {
      name = substr(rest, RSTART, RLENGTH); rest = substr(rest, RSTART + RLENGTH); sub(/^.*[^A-Za-z0-9_-]/, "", name);
      all = all (all == "" ? "" : "|") name } } END { if (all != "") printf "authentication error - User .(%s)[^A-Za-z0-9_-]", all }

diagnose:
  - name: its_configuration_was_changed_since_it_began
    type: command
    argv: [find, "${params.file}", -maxdepth, "0", -newer, "/run/systemd/units/invocation:${params.unit}"]
    expect_exit: [0, 1]
    expect: "result.exit == 0 ? result.stdout != '' : null"
  - name: somebody_is_refused
    type: condition
    condition: incident.events.exists(e, e.message.matches('(?i)(authorization violation|authentication error)'))

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_reads_this_file
    type: command
    argv: [systemctl, show, "--property=ExecStart", --value, --, "${params.unit}"]
    expect: result.stdout.contains(' ' + params.file + ' ')
    timeout_seconds: 10
    fail_action: escalate
  - name: it_runs_and_can_be_reloaded
    type: command
    argv: [systemctl, show, "--property=ActiveState,CanReload", --, "${params.unit}"]
    expect: result.stdout.contains('ActiveState=active') && result.stdout.contains('CanReload=yes')
    timeout_seconds: 10
    fail_action: escalate
  - name: since_when_it_is_as_it_is
    type: command
    argv: [systemctl, show, "--property=StateChangeTimestamp", "--timestamp=unix", --value, --, "${params.unit}"]
    expect: result.stdout.trim().matches('^@[0-9]+$')
    timeout_seconds: 10
    fail_action: escalate
    reason: It changes with each start and each reload.
  - name: it_was_changed_since
    type: command
    argv: [find, "${params.file}", -maxdepth, "0", -newermt, "${checks.since_when_it_is_as_it_is.stdout.trim()}"]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What it has read already refuses the client on purpose.
  - name: nobody_writes_it_just_now
    type: command
    argv: [find, "${params.file}", -maxdepth, "0", "!", -newermt, "10 seconds ago"]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: wait
    max_wait_seconds: 30
    reason: A file that was written a moment ago may not be complete.
  - name: it_is_accepted
    type: command
    argv: [nats-server, -t, -c, "${params.file}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: whom_it_names
    type: command
    argv: [awk, "${params.users}", "${params.file}"]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: it_names_who_is_refused
    type: command
    argv: [find, /, -maxdepth, "0",
      -exec, journalctl, --unit, "${params.unit}", --lines=200, --reverse, --since=-10min, --output=cat, --quiet, --no-pager, ";", ",",
      -exec, tail, "--lines=200", "${service.?log_path.orValue('/var/log/nats-server.log')}", ";"]
    expect_exit: [0, 1]
    expect: result.stdout.matches(checks.whom_it_names.stdout)
    timeout_seconds: 10
    fail_action: escalate
    reason: Who was not let in on purpose is not let in by a reload.

steps:
  - name: read_it
    type: systemd_unit
    unit: ${params.unit}
    operation: reload
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_runs_on
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 5
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.kind == 'check_failed' && e.fields.output.matches('(?i)(authorization violation|authentication error)'))"
    series: >-
      check.state{check="${incident.events.filter(e, e.kind == 'check_failed' && e.fields.output.matches('(?i)(authorization violation|authentication error)'))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 30
    retry_delay: 10s

no_rollback_reason: A reload reads what is on disk; who wrote it there wanted it.

metadata:
  name: nats_config_rollback
  version: "2.0.0"
  alias_of: configuration_copy_restore
  summary: Undo a one-line edit that keeps NATS from starting, and start it.
  description: >
    NATS does not start any more since a line of its configuration was changed: connection refused on port 4222,
    "systemd unit nats-server.service failed: result exit-code", "nats-server: nats-server.conf:2:1: interface
    conversion", "Parse error on line", "unknown field". The file as it was before lies beside it (.bak, .orig, ~),
    differs in that one line, and nats-server accepts it. Sets the changed file aside, puts the former one in its
    place and starts NATS.
  tags: [nats, configuration, typo, rollback]
  impact: change
  idempotent: true
  services: [nats]
  not_when: [permission denied, JetStream corrupt store]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, unit: "nats*", result: exit-code }
      - { kind: health_check_failed, service: "nats*", cause: refused }
    logs:
      - "nats-server: .*(interface conversion|parse error|unknown field|error parsing|expected)"
  max_route: ask
  scope: service
  max_duration: 5m
  references:
    - https://docs.nats.io/running-a-nats-service/configuration
    - https://docs.nats.io/running-a-nats-service/introduction/flags

parameters:
  unit: { from: service.unit, default: nats-server.service }
  # Its unit becomes active even at a start that fails. `one_line_differs` rules out an outdated copy instead.
  since_last_start: { default: false }
  directory:
    type: text
    description: The directory of its configuration file.
    default: /etc
    pattern: /etc(/[A-Za-z0-9_-]+)*
  file:
    type: text
    description: The name of its configuration file.
    default: nats-server.conf
    pattern: '[A-Za-z0-9_-]+[.][a-z]+'

target:
  config_test: "${['nats-server', '-t', '-c', params.directory + '/' + params.file]}"
  config_paths: "${['', '.bak', '.orig', '.old', '~'].map(ending, params.directory + '/' + params.file + ending)}"

pre_execution_checks:
  - name: unit_reads_this_file
    type: command
    argv: [systemctl, show, --property=ExecStart, --value, --, "${target.unit}"]
    expect: result.stdout.contains(checks.files.edited.path + ' ')
    fail_action: escalate
  - name: one_line_differs
    type: command
    argv: [diff, --unchanged-line-format=, --old-line-format=-, --new-line-format=+,
      "${checks.files.copy.path}", "${checks.files.edited.path}"]
    expect_exit: 1
    expect: result.stdout.trim() in ['-+', '+']
    fail_action: escalate
    reason: Otherwise the copy could undo valid changes, such as the removal of a user.

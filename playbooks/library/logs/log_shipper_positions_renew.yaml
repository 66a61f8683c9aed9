metadata:
  name: log_shipper_positions_renew
  version: "2.0.0"
  summary: Move a log shipper's damaged positions file aside, and start the shipper.
  description: >
    A log shipper (Promtail, Filebeat, Fluent Bit, Vector or one of the house) ends at each start since the file in
    which it notes how far it came is damaged: "invalid yaml positions file", "can't read positions file: unexpected
    end", "error decoding registry: EOF", a truncated offset, cursor, bookmark or checkpoint file after a power loss
    or a full disk. Puts that file aside, which is kept, and starts the shipper, which begins a new one.
  tags: [logs, shipper, positions, registry, offset, corrupt, truncated]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [its configuration has a syntax error, the disk of the logs is full]
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_restarts, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "(positions?|registry|offsets?|cursor|bookmark|sincedb|checkpoints?|pos_file|state)( |_)?(file|data|db)?\\b.{0,200}(unmarshal|unexpected|unterminated|expecting|corrupt|truncated|malformed|invalid|decod|pars|EOF)"
      - "(unmarshal|unexpected|corrupt|truncated|malformed|invalid|decod|pars|can.?t read).{0,60}\\b(positions?|registry|offsets?|cursor|bookmark|sincedb|checkpoints?)\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://grafana.com/docs/loki/latest/send-data/promtail/configuration/#positions

parameters:
  is_shipper:
    type: boolean
    description: Whether the service ships logs. Another service that reads its input twice may repeat payments or mail.
    from: >-
      (service.name + ' ' + service.?unit.orValue('')).matches(
      '(?i)log-?(ship|forward|relay|agent|collect)|shipper|fluent|filebeat|promtail|vector|logstash|journalbeat|alloy')
    default: false
  damaged: { obsolete: true }
  which: { obsolete: true }

diagnose:
  - { name: ships_logs, type: condition, condition: params.is_shipper && has(service.unit) }
  - name: does_not_stay_up
    type: condition
    when: has(facts.unit)
    condition: "!facts.unit.is_active || facts.unit.restarts > 0"
  - name: log_reports_damaged_positions
    type: inspect
    source: list
    items: ${facts.log.lines}
    pattern: (?i)unmarshal|unexpected|unterminated|expecting|corrupt|truncated|malformed|invalid|decod|pars[ei]|eof
    where: item.matches('(?i)position|registry|offset|cursor|bookmark|sincedb|checkpoint|pos_file')
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - { name: is_shipper, type: condition, condition: params.is_shipper && has(service.unit), fail_action: escalate }
  - { name: is_down, type: condition, condition: "!facts.unit.is_active", retries: 15, retry_delay: 200ms }
  - name: named_paths
    type: inspect
    source: list
    items: ${facts.log.lines}
    pattern: (?i)unmarshal|unexpected|unterminated|expecting|corrupt|truncated|malformed|invalid|decod|pars[ei]|eof
    select: item.captures('/(?:var/(?:lib|spool|cache|log)|srv|opt)(?:/[\\w@-][\\w.@-]*)*\\w')
  - name: positions
    type: inspect
    source: files
    path: ["${checks.named_paths.items.flatten().distinct()}"]
    pattern: (?i)(position|registry|offset|cursor|bookmark|sincedb|checkpoint)[^/]*$|\.pos$
    where: item.type == 'file' && item.size_bytes < 64 * 1024 * 1024 && !item.is_open
    select: item.path
    expect: result.count == 1
    retries: 3
    fail_action: escalate
    reason: The log must name exactly one small positions file that no process has open.
  - name: disk_has_room
    type: file
    path: ${checks.positions.items[0]}
    expect: result.used_percent == null || result.used_percent < 99.5
    fail_action: escalate
    reason: On a full disk, the new file would be truncated too.

steps:
  - { name: move_positions_aside, type: file, operation: move_aside, path: "${checks.positions.items[0]}" }
  - { name: start, type: service, operation: start, timeout: 90s }

verification:
  - { use: service_is_healthy, with: { hold: 3s } }

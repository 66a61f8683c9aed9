metadata:
  name: haproxy_last_line_end
  version: "2.0.0"
  ranked: false
  summary: Add the missing final newline to HAProxy's configuration, and start it.
  description: >
    HAProxy is down and does not start since its configuration was written anew, by a template, a script or an editor
    that leaves the last line without its end: "Missing LF on last line, file might have been truncated", "Error(s)
    found in configuration file", haproxy.service failed with result exit-code, its health check gets "connection
    refused". Ends that line, if the file was not cut off, tests the configuration and starts HAProxy.
  tags: [haproxy, configuration, newline, template, deploy, start]
  impact: change
  idempotent: true
  services: [haproxy]
  not_when: [unknown keyword, no space left on device]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, unit: haproxy.service, result: exit-code }
      - { kind: health_check_failed, service: "*haproxy*", cause: refused }
    logs:
      - "missing LF on last line"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.haproxy.org/2.6/configuration.html#2

parameters:
  unit:
    type: text
    description: The server's unit.
    from: service.unit
    default: haproxy.service
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  configuration:
    type: text
    description: The main configuration file.
    from: service.haproxy_conf
    default: /etc/haproxy/haproxy.cfg
    pattern: /[A-Za-z0-9_./@-]+

target:
  unit: ${params.unit}
  path: ${params.configuration}
  config_test: "${['haproxy', '-c', '-f', params.configuration]}"

diagnose:
  - use: config_is_rejected
    with: { message: Missing LF on last line }
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: config_is_settled
    with: { paths: "${[params.configuration]}" }
  - use: config_is_still_rejected
    with: { message: Missing LF on last line }
  - name: not_truncated_by_full_disk
    type: inspect
    source: files
    path: ${params.configuration}
    where: item.type == 'file' && item.size_bytes % 512 != 0 && item.size_bytes < 65536
    select: item.text.capture('(?:\\n[^#\\n]*[\\s:])([^#\\s:]+)$')
    expect: result.count == 1 && result.items[0] != '' && facts.disk.used_percent < 99
    fail_action: escalate
    reason: A write that fails leaves whole blocks. The last line must also end in a word, outside a comment.
  - name: last_word_is_complete
    type: inspect
    when: "!checks.not_truncated_by_full_disk.items[0].matches('[A-Za-z]$')"
    source: lines
    path: ${params.configuration}
    pattern: (^|[\s:])${checks.not_truncated_by_full_disk.items[0].quoteRegex()}([\s:]|$)
    select: item.number
    expect: result.count > 1
    fail_action: escalate
    reason: HAProxy rejects half a keyword, but would accept port 80 for 8080. A number must occur elsewhere too.

steps:
  - name: add_newline
    type: file
    operation: replace
    path: ${params.configuration}
    pattern: .\z
    replacement: \0\n
  - { name: config_is_valid, type: service, operation: test_config }
  - { name: start, type: service, operation: restart, timeout: 60s }

verification:
  - use: service_is_healthy

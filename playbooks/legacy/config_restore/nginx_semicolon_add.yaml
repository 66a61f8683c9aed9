metadata:
  name: nginx_semicolon_add
  version: "2.0.0"
  ranked: false
  summary: Add the semicolon that is missing from one line of nginx's configuration, and start it.
  description: >
    nginx is down and does not start since somebody edited a site and forgot the semicolon at the end of a line:
    "directive is not terminated by ";"", "unexpected "}"", "invalid number of arguments in", "systemd unit
    nginx.service failed: result exit-code", its health check gets "connection refused". Writes the semicolon where
    nginx misses it, so that the edit holds as it was meant, and starts nginx if its own test then accepts all files.
  tags: [nginx, configuration, edit, typo, semicolon, emerg]
  impact: change
  idempotent: true
  services: [nginx]
  not_when: [address already in use, unknown directive]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, unit: nginx.service, result: exit-code }
    logs:
      - "is not terminated by"
      - "unexpected \"}\" in"
      - "invalid number of arguments in"
  max_route: ask
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/beginners_guide.html#conf_structure
    - https://nginx.org/en/docs/switches.html

parameters:
  unit:
    type: text
    description: The server's unit.
    from: service.unit
    default: nginx.service
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  configuration:
    type: text
    description: The main configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: /[A-Za-z0-9_./@-]+
  unended: { obsolete: true }

target:
  unit: ${params.unit}
  config_test: "${['nginx', '-t', '-q', '-c', params.configuration]}"

diagnose:
  - use: config_is_rejected
    with: { message: 'is not terminated by ";"|unexpected "}"|invalid number of arguments|invalid parameter "[a-z_]+"' }
  - name: directive_is_unterminated
    type: inspect
    source: lines
    path: ["/etc/nginx/{.,conf.d,snippets}/*.conf", /etc/nginx/sites-available/*]
    pattern: ^\s*(\}|[a-z_]+\s)
    where: item.previous.matches('^\\s*[a-z_]+\\s+[^\\s;{}"\'#][^;{}"\'#]*$')
    select: item.path
    expect: result.count > 0
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: config_is_still_rejected
    with: { message: 'is not terminated by ";"|unexpected "}"|invalid number of arguments|invalid parameter "[a-z_]+"' }
  - name: error
    type: value
    values:
      path: checks.config_is_still_rejected.output.capture('emerg.* in (/etc/[\\w./@-]+):\\d+')
      line: int(checks.config_is_still_rejected.output.capture('emerg.* in /etc/[\\w./@-]+:(\\d+)'))
    fail_action: escalate
  - name: file
    type: inspect
    source: files
    path: ${checks.error.path}
    select: item.real_path
    expect: result.count == 1 && result.items[0].startsWith('/etc/')
    fail_action: escalate
  - use: only_root_controls_path
    with: { path: "${checks.file.items[0]}" }
  - name: next_line
    type: inspect
    source: lines
    path: ${checks.file.items}
    pattern: ^\s*(\}|[a-z_]+\s)
    where: item.previous.matches('^\\s*[a-z_]+\\s+[^\\s;{}"\'#][^;{}"\'#]*$')
    select: item.number
    expect: result.items == [checks.error.line]
    fail_action: escalate
    reason: Exactly one directive may lack its semicolon, and nginx must report the line after it.

steps:
  - name: add_semicolon
    type: file
    operation: replace
    path: ${checks.file.items}
    pattern: ^([ \t]*[a-z_]+[ \t]+[^\s;{}"'#][^\n;{}"'#]*)(\n[ \t]*(?:\}|[a-z_]+[ \t]))
    replacement: \1;\2
  - { name: config_is_valid, type: service, operation: test_config }
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - use: service_is_healthy

metadata:
  name: hosts_localhost_restore
  version: "2.0.0"
  summary: Add the missing line for localhost to /etc/hosts.
  description: >
    Services can't find localhost any more: "getaddrinfo ENOTFOUND localhost", "localhost: Temporary failure in name
    resolution", "could not translate host name localhost", "Name or service not known", a health check answers with 503
    since its database, cache or broker at localhost can't be reached, although all of them run. A deployment or a
    template wrote /etc/hosts anew without the line for localhost. Adds that line; all others stay, and nothing is
    restarted.
  tags: [dns, hosts, localhost, name resolution]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the name server does not answer, another name than localhost is not found]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "localhost.*(name resolution|name or service not known|not known|no such host|not found|unknown host)"
      - "(resolve|translate|lookup|ENOTFOUND|EAI_AGAIN|unknown ?host).*localhost"
      - "temporary failure in name resolution"
      - "name or service not known"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man5/hosts.5.html
    - https://www.rfc-editor.org/rfc/rfc6761#section-6.3

diagnose:
  - name: hosts_lacks_localhost
    type: inspect
    source: lines
    path: /etc/hosts
    pattern: '^\s*(127[.]|::1)[^#]*\slocalhost(\s|$)'
    expect: result.count == 0
    measures: true
  - name: localhost_does_not_resolve
    type: command
    argv: [getent, hosts, localhost]
    expect_exit: [0, 2]
    expect: result.exit == 2
    reason: Some hosts resolve it without that file.

pre_execution_checks:
  - use: severity_warrants_action
  - name: no_line_names_localhost
    type: inspect
    source: lines
    path: /etc/hosts
    pattern: '^[^#]*\slocalhost(\s|$)'
    expect: result.count == 0
    reason: A line with another address is probably deliberate.

steps:
  - name: add_localhost
    type: file
    operation: edit
    path: /etc/hosts
    pattern: '^[^#]*\slocalhost(\s|$)'
    line: 127.0.0.1 localhost
    append: true

verification:
  - name: localhost_resolves
    type: command
    argv: [getent, hosts, localhost]
    expect: result.stdout.contains('127.0.0.1')
    hold: 1s
  - use: health_check_recovers

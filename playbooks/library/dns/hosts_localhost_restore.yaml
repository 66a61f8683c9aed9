metadata:
  name: hosts_localhost_restore
  version: "1.0.0"
  description: >
    Services can't find localhost any more: "getaddrinfo ENOTFOUND localhost", "localhost: Temporary failure in
    name resolution", "could not translate host name localhost", "Name or service not known", a health check
    answers with 503 since its database, cache or broker at localhost can't be reached, although all of them
    run. A deployment or a template wrote /etc/hosts anew without the line for localhost. Adds that line; all
    others stay, and nothing is restarted.
  tags: [dns, hosts, localhost, name resolution]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the name server does not answer
    - another name than localhost is not found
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
  - name: no_line_names_it
    measures: true
    type: command
    argv: [grep, --extended-regexp, "^[[:blank:]]*(127[.]|::1)[^#]*[[:blank:]]localhost([[:blank:]]|$)", /etc/hosts]
    expect_exit: [0, 1, 2]
    expect: result.exit != 0
  - name: it_is_not_found
    type: command
    argv: [getent, hosts, localhost]
    expect_exit: [0, 2]
    expect: result.exit == 2
    reason: Some hosts know it without that file.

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
  - name: still_no_line_names_it
    type: command
    argv: [grep, --extended-regexp, "^[^#]*[[:blank:]]localhost([[:blank:]]|$)", /etc/hosts]
    expect_exit: [0, 1, 2]
    expect: result.exit != 0
    timeout_seconds: 5
    reason: Where one does, also with another address, somebody meant it.

steps:
  - name: add_the_line
    type: command
    argv: [awk, 'BEGIN { printf "\n127.0.0.1 localhost\n" >> "/etc/hosts" }']
    timeout_seconds: 5
    fail_action: escalate
    reason: It is added to the end, so that the file stays the same for all who have it open or mounted.

verification:
  - name: it_is_found
    type: command
    argv: [getent, hosts, localhost]
    expect: result.stdout.contains("127.0.0.1")
    timeout_seconds: 10
    hold: 1s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: On every host localhost is the host itself.

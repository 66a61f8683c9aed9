metadata:
  name: mysql_host_unblock
  version: "1.1.1"
  description: >
    MySQL or MariaDB refuses one host while it serves all others: "Host 'app-1' is blocked because
    of many connection errors; unblock with 'mariadb-admin flush-hosts'" (error 1129). A port scan,
    a health check that only opens the port, or a broken network gave max_connect_errors
    interrupted handshakes in a row. Empties the host cache, which lets the host in again, and
    checks that clients are served.
  tags: [mysql, mariadb, connections, blocked, host]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona, aurora]
  not_when:
    - the host was denied by its grants, "Host is not allowed to connect"
    - the server is down for everybody
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: "mysql_global_status_aborted_connects*", direction: above }
    logs:
      - "is blocked because of many connection errors"
      - "ERROR 1129"
      - "flush-hosts"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://dev.mysql.com/doc/refman/8.4/en/host-cache.html
    - https://mariadb.com/kb/en/server-system-variables/#max_connect_errors

parameters:
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  client:
    type: text_list
    description: How an application's host reaches the server; it has to be let in afterwards.
    from: service.mysql_client_connect
    default: ["--connect-timeout=3"]

diagnose:
  - name: the_server_is_alive
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", ping]
    expect: result.stdout.contains('alive')
    timeout: 3500ms
    weight: weak
  - name: a_client_complains_of_it
    type: condition
    when: "!has(service.mysql_client_connect)"
    condition: incident.events.exists(e, e.message.matches('(?i)is blocked because of many connection errors'))
    reason: Many a check fails while the server is alive; only this complaint tells a blocked host.
  - name: a_client_is_blocked
    measures: true
    type: command
    when: has(service.mysql_client_connect)
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.client}", ping]
    expect_exit: 1
    expect: result.stderr.contains('is blocked because of many connection errors')
    timeout: 3500ms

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
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_answers
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", ping]
    expect: result.stdout.contains('alive')
    timeout_seconds: 10
    retries: 10
    retry_delay: 1s
    fail_action: escalate
    reason: While every slot is taken one more is kept for an administrator; it may be in use for a moment.
  - name: a_client_is_blocked_now
    type: command
    when: has(service.mysql_client_connect)
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.client}", ping]
    expect_exit: 1
    expect: result.stderr.contains('is blocked because of many connection errors')
    timeout_seconds: 10
    fail_action: escalate
    reason: The host that is known to reach the server is let in.
  - name: a_client_said_that_it_is_blocked
    type: condition
    when: "!has(service.mysql_client_connect)"
    condition: incident.events.exists(e, e.message.matches('(?i)is blocked because of many connection errors'))
    fail_action: escalate
    reason: Configure `mysql_client_connect`, by which the host that is blocked reaches the server.

steps:
  - name: empty_the_host_cache
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", flush-hosts]
    timeout_seconds: 20
    fail_action: escalate
    reason: The cache fills again with the next connections; grants are not changed by it.

verification:
  - name: a_client_is_let_in
    type: command
    when: has(service.mysql_client_connect)
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.client}", ping]
    expect: result.stdout.contains('alive') || result.stderr.contains('Access denied')
    expect_exit: [0, 1]
    timeout_seconds: 10
    retries: 5
    hold: 2s
    reason: Whoever is asked for a password is no longer blocked. Held, because a host that goes on
      breaking handshakes is blocked again.
  - name: its_check_succeeds
    type: metric_check
    when: "!has(service.mysql_client_connect) && incident.?labels.?check.orValue('') != '' && incident.?metric.orValue('').startsWith('check.')"
    series: check.state{check="${incident.labels.check}"}
    condition: value < 2.0
    retries: 60
    retry_delay: 1s
    hold: 2s
    reason: It comes from the host that was blocked, and is made again at its next turn.
  - name: it_still_answers
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", ping]
    expect: result.stdout.contains('alive')
    timeout_seconds: 10
    retries: 5
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 5

no_rollback_reason: The host cache fills again by itself.

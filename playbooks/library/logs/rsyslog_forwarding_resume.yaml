metadata:
  name: rsyslog_forwarding_resume
  version: "2.0.0"
  summary: Restart rsyslog if it has suspended forwarding to a server that is available again.
  description: >
    rsyslog forwards nothing to the log server any more, though that is back: "cannot connect to
    10.0.0.9:514: Connection refused", "action omfwd suspended", a line that was logged did not arrive.
    It suspended the forwarding while the server was away, and tries again only after a longer and
    longer time. Makes sure that the server takes connections, and restarts rsyslog, which tries at once.
  tags: [logs, rsyslog, syslog, forwarding, omfwd, suspended]
  impact: routine
  idempotent: true
  proof: proven
  services: [rsyslog]
  not_when:
    - the disk of the logs is full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "cannot connect to .*"
      - "omfwd.* suspended"
      - "(did not|didn't|does not) arrive"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.rsyslog.com/doc/configuration/actions.html

diagnose:
  - name: forwarding_is_suspended
    type: condition
    condition: has(facts.rsyslog) && facts.rsyslog.is_suspended && !facts.rsyslog.has_damaged_queue
  - { name: rsyslog_runs, type: condition, condition: has(facts.unit) && facts.unit.is_active }
  - name: server_is_back_but_nothing_arrives
    type: condition
    recheck: true
    condition: >-
      has(facts.rsyslog) && facts.rsyslog.destinations.unavailable == []
      && incident.events.exists(e, e.kind == 'check_failed')
    reason: rsyslog logs the suspension at once, and usually resumes by itself. Only a check shows that it has not.

pre_execution_checks:
  - name: a_check_can_verify_it
    type: condition
    condition: incident.events.exists(e, e.kind == 'check_failed')
    fail_action: escalate
  - name: server_is_available
    type: condition
    condition: size(facts.rsyslog.destinations.addresses) > 0 && facts.rsyslog.destinations.unavailable == []
    retries: 5
    fail_action: escalate
    reason: A restart does not help while the server is down.
  - name: no_message_would_be_lost
    type: condition
    condition: "!facts.rsyslog.has_volatile_queue"
    fail_action: escalate
    reason: Messages wait in its memory, and `queue.saveOnShutdown` is off.
  - name: config_is_valid
    type: service
    operation: test_config
    argv: [rsyslogd, -N1]
    fail_action: escalate

steps:
  - { name: restart, type: service, operation: restart, timeout: 100s }

verification:
  - use: service_is_healthy
  - use: check_passes

no_rollback_reason: A restart cannot be undone.

metadata:
  name: rsyslog_input_socket_renew
  version: "2.0.0"
  summary: Restart rsyslog to recreate an input socket that was deleted.
  description: >
    The socket at which rsyslog takes the lines of an application or of a chroot was deleted: rsyslog runs and logs no
    error, "logger: socket: No such file or directory", and no log line is forwarded or arrives any more. Restarts
    rsyslog, which makes its sockets only as it starts.
  tags: [log, syslog, rsyslog, socket, imuxsock]
  impact: routine
  idempotent: true
  proof: proven
  services: [rsyslog]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "socket /[^ ]+.{0,40}no such file or directory"
      - "\\b(logs?|lines?|messages?)\\b.*\\b(forwarded|arrive|reach)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.rsyslog.com/doc/configuration/modules/imuxsock.html

parameters:
  unit:
    type: text
    description: The unit of rsyslog.
    default: rsyslog.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  sockets_and_settings: { obsolete: true }
  lost: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: socket_was_deleted
    type: condition
    condition: has(facts.rsyslog) && size(facts.rsyslog.deleted_sockets) > 0
    measures: true
    weight: decisive

pre_execution_checks:
  - { name: still_deleted, type: condition, condition: facts.unit.is_active && size(facts.rsyslog.deleted_sockets) > 0 }
  - name: no_message_would_be_lost
    type: condition
    condition: "!facts.rsyslog.is_suspended"
    fail_action: escalate
    reason: While forwarding is suspended, messages may wait in its memory.
  - name: config_is_valid
    type: service
    operation: test_config
    argv: [rsyslogd, -N1]
    fail_action: escalate

steps:
  - { name: restart, type: service, operation: restart, timeout: 100s }

verification:
  - { name: socket_exists, type: condition, condition: "facts.rsyslog.deleted_sockets == []", retries: 5 }
  - use: service_is_healthy
  - use: check_passes

no_rollback_reason: A restart cannot be undone.

metadata:
  name: port_holder_move
  version: "1.0.0"
  summary: Move the program that holds a service's port to a spare one.
  description: >
    A service fails to start because it cannot bind its port: "Address already in use". Moves the program that listens
    there to a spare port, and starts the service.
  idempotent: true
  treats: [port_in_use]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs: ["address already in use"]

diagnose:
  - { name: is_the_cause, type: condition, condition: "facts.cause.kind == 'port_in_use'" }

steps:
  - { name: repair, type: command, argv: [/usr/local/sbin/port-holder-move] }

verification:
  - use: service_is_healthy

no_rollback_reason: Only a replay uses this playbook, so it never runs.

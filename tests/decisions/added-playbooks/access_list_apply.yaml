metadata:
  name: access_list_apply
  version: "1.0.0"
  summary: Apply the site's access control lists to a service's files.
  description: >
    A service fails because its account may not open a file or directory: "Permission denied". Applies the access control
    lists that the site keeps for the service's files.
  idempotent: true
  treats: [permission_denied]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs: ["permission denied"]

diagnose:
  - { name: is_the_cause, type: condition, condition: "facts.cause.kind == 'permission_denied'" }

steps:
  - { name: repair, type: command, argv: [/usr/local/sbin/access-list-apply] }

verification:
  - use: service_is_healthy

no_rollback_reason: Only a replay uses this playbook, so it never runs.

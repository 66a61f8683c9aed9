metadata:
  name: volume_extend
  version: "1.0.0"
  summary: Extend the logical volume of a full file system.
  description: >
    A disk is full, and a service fails to write its files with "No space left on device". Extends the logical volume
    and grows the file system on it.
  idempotent: true
  treats: [disk_full]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: system.disk_usage_percent, direction: above }
    logs: ["no space left on device"]

diagnose:
  - { name: is_the_cause, type: condition, condition: "facts.cause.kind == 'disk_full'" }

steps:
  - { name: repair, type: command, argv: [/usr/local/sbin/volume-extend] }

verification:
  - use: service_is_healthy

no_rollback_reason: Only a replay uses this playbook, so it never runs.

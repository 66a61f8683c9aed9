metadata:
  name: definition_restore
  version: "1.0.0"
  summary: Restore a service's last known good unit, drop-ins or environment files, and restart it.
  description: >
    A service fails since its unit file, a drop-in or an environment file was edited, added or removed. Puts back the
    version with which it last passed its checks, keeps the rejected one, makes systemd read its units again
    and restarts the service.
  tags: [restore, systemd, environment]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    changes: [definition]
  max_route: execute
  scope: service
  max_duration: 10m

parameters:
  repeat: { type: boolean, default: false, description: Whether to undo a change that has returned. }

diagnose:
  - name: change_can_be_undone
    type: condition
    condition: >-
      has(facts.restore) &&
      (has(facts.restore.obstacle) || facts.restore.parts != [] && facts.restore.parts[0] == 'definition')
    measures: true
    recheck: true
    timeout: 7s
  - name: change_is_new
    type: condition
    when: has(facts.restore) && facts.restore.has_returned
    condition: params.repeat
    timeout: 7s
    reason: Hale has undone this change before. Correct it at its source, such as configuration management.

pre_execution_checks:
  - name: has_a_way_back
    type: condition
    condition: "!has(facts.restore) || !has(facts.restore.obstacle)"
    reason: There is no way back to the earlier image.
  - { use: may_restore, with: { repeat: "${params.repeat}" } }
  - name: concerns_this_part
    type: condition
    condition: facts.restore.parts[0] == 'definition'
    reason: Another restore playbook treats this change.

steps:
  - use: restore_and_load

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

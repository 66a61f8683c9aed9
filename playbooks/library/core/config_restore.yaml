metadata:
  name: config_restore
  version: "1.0.0"
  summary: Restore a service's last known good configuration, and reload or restart it.
  description: >
    A service rejects its configuration, or fails since a configuration file was edited, added or removed. Puts back
    the version with which it last passed its checks, keeps a copy of the rejected one, tests the result, and reloads
    or restarts the service.
  tags: [restore, configuration]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    changes: [configuration]
  max_route: execute
  scope: service
  max_duration: 10m

parameters:
  repeat: { type: boolean, default: false, description: Whether to undo a change that has returned. }

diagnose:
  - name: change_can_be_undone
    type: condition
    condition: has(facts.restore) && facts.restore.parts != [] && facts.restore.parts[0] == 'configuration'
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
  - { use: may_restore, with: { repeat: "${params.repeat}" } }
  - name: concerns_this_part
    type: condition
    condition: facts.restore.parts[0] == 'configuration'
    reason: Another restore playbook treats this change.

steps:
  - use: restore_and_load

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

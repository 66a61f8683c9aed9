metadata:
  name: release_restore
  version: "1.0.0"
  summary: Return a service to its last known good release, and restart it.
  description: >
    A service crashes or answers with errors since a deploy switched its release link, or replaced its code, program
    or package. The previous release passed its checks. Puts it back, together with the settings that it needs, and
    restarts the service. Uploads, databases, caches and logs stay as they are.
  tags: [restore, release, deploy]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    changes: [release]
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
      (has(facts.restore.obstacle) || facts.restore.parts != [] && facts.restore.parts[0] == 'release')
    measures: true
    recheck: true
    timeout: 7s
  - name: change_is_new
    type: condition
    when: has(facts.restore) && facts.restore.has_returned
    condition: params.repeat
    timeout: 7s
    reason: Hale has undone this change before. Correct it at its source, such as configuration management.
  - name: has_no_rollback_command
    type: condition
    when: >-
      has(service.rollback_command) && has(service.release_link) &&
      string(service.?auto_revert.orValue(false)) != 'true'
    condition: "!has(facts.health) || facts.health.?status.orValue(0) < 500"
    reason: "`app_5xx_rollback_release` runs the service's own command."

pre_execution_checks:
  - name: has_a_way_back
    type: condition
    condition: "!has(facts.restore) || !has(facts.restore.obstacle)"
    reason: There is no way back to the earlier package.
  - { use: may_restore, with: { repeat: "${params.repeat}" } }
  - name: concerns_this_part
    type: condition
    condition: facts.restore.parts[0] == 'release'
    reason: Another restore playbook treats this change.

steps:
  - use: restore_and_load

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

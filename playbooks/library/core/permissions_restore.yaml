metadata:
  name: permissions_restore
  version: "1.0.0"
  summary: Restore the last known good owner and mode of a path that a service can no longer use.
  description: >
    A service reports that permission is denied for a file or directory whose owner or mode has changed since it was
    last healthy. Sets the earlier owner and mode, leaves the content as it is, and restarts the service if it is
    failing.
  tags: [restore, permissions, ownership]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    changes: [permissions]
  max_route: execute
  scope: service
  max_duration: 10m

parameters:
  repeat: { type: boolean, default: false, description: Whether to undo a change that has returned. }

diagnose:
  - name: change_can_be_undone
    type: condition
    condition: has(facts.restore) && facts.restore.parts != [] && facts.restore.parts[0] == 'permissions'
    measures: true
    recheck: true
    timeout: 7s
  - name: change_is_new
    type: condition
    when: has(facts.restore) && facts.restore.has_returned
    condition: params.repeat
    timeout: 7s
    reason: Hale has undone this change before. Correct it at its source, such as configuration management.
  - name: is_not_only_data
    type: condition
    when: >-
      has(facts.restore) && has(facts.restore.doubt) && facts.service.is_backend &&
      facts.cause.kind == 'permission_denied'
    condition: >-
      facts.restore.actions.exists(action,
      !action.contains(service.?data_dir.orValue('/var/lib/' + service.?software.orValue(service.name)) + '/'))
    timeout: 7s
    reason: The error names no file, so `data_files_owner_repair` examines the whole data directory.

pre_execution_checks:
  - { use: may_restore, with: { repeat: "${params.repeat}" } }
  - name: concerns_this_part
    type: condition
    condition: facts.restore.parts[0] == 'permissions'
    reason: Another restore playbook treats this change.

steps:
  - use: restore_and_load

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

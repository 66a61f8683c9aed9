metadata:
  name: directory_restore
  version: "1.0.0"
  summary: Recreate a service's missing log or runtime directory with its last known good owner and mode.
  description: >
    A service reports that a log or runtime directory does not exist, which it had while it was healthy. Creates the
    directory again, empty and with its earlier owner and mode, and restarts the service if it is failing. Never
    creates a data directory or a mount point.
  tags: [restore, directory]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    changes: [directory]
  max_route: execute
  scope: service
  max_duration: 10m

parameters:
  repeat: { type: boolean, default: false, description: Whether to undo a change that has returned. }

diagnose:
  - name: change_can_be_undone
    type: condition
    condition: has(facts.restore) && facts.restore.parts != [] && facts.restore.parts[0] == 'directory'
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
    condition: facts.restore.parts[0] == 'directory'
    reason: Another restore playbook treats this change.

steps:
  - use: restore_and_load

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

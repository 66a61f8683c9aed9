metadata:
  name: data_owner_restore
  version: "1.0.0"
  summary: Return the files of a data directory to the account that had them while the service worked.
  description: >
    A service fails, and files in its data directory have got another owner since it last worked. No process of
    another account uses them, and its settings are unchanged. Returns the directory to its earlier owner, and
    restarts the service.
  tags: [service, owner, data]
  ranked: false
  impact: change
  idempotent: true
  proof: proven
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://man7.org/linux/man-pages/man2/chown.2.html

diagnose:
  - name: files_were_taken
    type: condition
    measures: true
    timeout: 7s
    condition: >-
      has(facts.data_owner) && facts.cause.kind != 'none'
    reason: The service works, or its files have their owner.
  # A deploy that runs as root can leave files of root behind, although its code is what fails.
  - name: no_edit_explains_the_fault
    type: condition
    timeout: 7s
    condition: >-
      facts.cause.kind == 'permission_denied' || !has(facts.changes) ||
      !facts.changes.items.exists(c, has(c.evidence) && c.part in ['release', 'definition', 'configuration'])
    reason: A deploy or an edit is tied to the fault, and no access was denied.

pre_execution_checks:
  - name: author_is_done
    type: condition
    fail_action: wait
    max_wait: 3m
    condition: >-
      !has(facts.data_owner) || facts.data_owner.has_rested || has(facts.data_owner.hazard)
    reason: Someone may still be at work on the files.
  - { name: is_still_taken, type: condition, condition: "has(facts.data_owner) && facts.cause.kind != 'none'" }

steps:
  # A guard requires approval if the fact has a `hazard` or a `doubt`.
  - name: restore_owner
    type: file
    operation: owner
    path: ${facts.data_owner.directory}
    owner: ${facts.data_owner.owner}
    recursive: true
    limit: 100000
    timeout: 4m
  - { name: look_again, type: facts, fail_action: warn }
  # From here on a failure escalates: a rollback would take the files from a server that may be writing them.
  - name: restart
    type: services
    # A store that has kept running may have writes that it can save only now.
    when: "!has(facts.store) || !facts.service.is_running || facts.?unit.?is_crash_looping.orValue(false)"
    operation: restart
    names: ${service.name}
    timeout: 5m
    fail_action: escalate

verification:
  - { use: service_is_healthy, fail_action: escalate, retries: 60, retry_delay: 1s }

no_rollback_reason: Once the service has started, it may be writing the files.

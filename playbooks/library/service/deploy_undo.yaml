metadata:
  name: deploy_undo
  version: "1.1.0"
  summary: Take back all changes of a deploy that failed under `hale deploy`.
  description: >
    Hale starts this playbook in the name of the deploy's author. It restores the snapshot from before the deploy, and
    makes the service load it. It does nothing unless that deploy has just failed, or someone has asked for the previous
    release. If it fails, the rejected release does not return.
  tags: [restore, deploy]
  impact: change
  idempotent: true
  proof: proven
  ranked: false
  services: []
  max_route: ask
  scope: service
  max_duration: 10m

parameters:
  deploy: { type: text, default: none, pattern: "none|dep_[0-9a-f]+", description: The ID of the deploy. }

pre_execution_checks:
  - name: author_consents
    type: condition
    condition: facts.?restore.?deploy.orValue('') == params.deploy && !has(facts.restore.objection)
    retries: 4
    retry_delay: 500ms
    timeout: 15s
    reason: No such deploy is being undone, or a measurement objects.
  - name: undo
    type: value
    values:
      has_changes: facts.restore.actions != []
      companions: facts.restore.companions
  - { use: may_restore, when: checks.undo.has_changes }

steps:
  - { use: restore_and_load, when: checks.undo.has_changes, fail_action: escalate }
  - name: start_again
    type: services
    operation: restart
    when: "!checks.undo.has_changes"
    names: ${service.name}
    timeout: 3m
    fail_action: escalate
    reason: The deploy stopped the service, and failed before it changed anything.
  - name: restart_companions
    type: services
    operation: restart
    when: checks.undo.companions != []
    names: ${checks.undo.companions}
    timeout: 3m
    fail_action: escalate

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 3s, fail_action: escalate }

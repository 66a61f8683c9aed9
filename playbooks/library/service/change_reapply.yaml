metadata:
  name: change_reapply
  version: "1.0.0"
  summary: Bring back the changes to a service that a restore has undone.
  description: >
    Puts the rejected version of each file, link or code tree back, so that its author can correct it. The service
    keeps running, and loads the result when you restart it. A package, a container image and code that each request
    reads again take effect at once.
  tags: [restore, deploy]
  impact: change
  idempotent: true
  ranked: false
  services: []
  max_route: ask
  scope: service
  max_duration: 10m

pre_execution_checks:
  - name: a_change_was_undone
    type: condition
    condition: has(facts.rejected)
    reason: Hale has undone no change of this service, or its path has changed again. See `hale changes`.

steps:
  - name: bring_back
    type: restore
    actions: ${facts.rejected.actions}
    version: ${facts.rejected.version}
    timeout: 5m
  - name: reload_units
    type: command
    when: has(facts.unit) && facts.rejected.has_definition
    argv: [systemctl, daemon-reload]
    timeout: 60s

verification:
  - { name: nothing_is_left_undone, type: condition, condition: "!has(facts.rejected)" }

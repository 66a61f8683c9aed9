metadata:
  name: unit_directory_create
  version: "2.0.0"
  summary: Recreate a missing cache or scratch directory that a unit needs, and start the unit.
  description: >
    A service does not start any more, since a directory that its unit names is gone: "Failed to set up mount
    namespacing: /var/cache/shop: No such file or directory", "Failed at step NAMESPACE spawning",
    "status=226/NAMESPACE", "Changing to the requested working directory failed: No such file or directory", "Failed
    at step CHDIR", "status=200/CHDIR". A clean-up deleted its cache or its scratch directory with all that was in it.
    Makes the directory again for the user that the service runs as, and starts it. One that may have held data is
    left to a person.
  tags: [systemd, directory, cache, missing, start, sandbox]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [no space left on device]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: [226, 200] }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "step (NAMESPACE|CHDIR)"
      - "mount namespacing.*no such file or directory"
      - "working directory failed: no such file"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Exit%20Codes
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#ReadWritePaths=

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  directory:
    type: text
    description: >-
      The log directory, if the unit fails to open a log. If empty, the unit's settings must name the directory.
    default: ""
    pattern: "(/var/log/[A-Za-z0-9_@-][A-Za-z0-9_.@-]*)?"
  owner:
    type: text
    description: The directory's owner. By default, the unit's user.
    default: ""
    pattern: "([a-z_][a-z0-9_-]*)?"

target: { unit: "${params.unit}" }

diagnose:
  - { name: setup_failed, type: condition, condition: "has(facts.unit) && facts.unit.exit_status in [200, 226]" }
  - { name: path_is_missing, type: condition, condition: facts.cause.kind == 'missing_file' && has(facts.cause.path) }

pre_execution_checks:
  - use: severity_warrants_action
  - name: unit_is_down
    type: condition
    condition: facts.unit.main_pid == 0 && facts.cause.kind == 'missing_file'
    retries: 15
    retry_delay: 300ms
  - { name: may_start, type: systemd_unit, unit: "${params.unit}", operation: may_start, fail_action: escalate }
  - name: directory
    type: value
    values:
      reported: facts.cause.?path.orValue('')
      path: >-
        params.directory == '' ? result.reported : result.reported == '' ? params.directory : result.reported.dirname()
      owner: "params.owner != '' ? params.owner : facts.unit.user"
  - name: unit_names_it
    type: command
    when: params.directory == ''
    argv: [systemctl, show, "--property=WorkingDirectory,ReadWritePaths", --, "${params.unit}"]
    expect: checks.directory.path in result.stdout.captures('/\\S+')
    fail_action: escalate
  - name: held_no_data
    type: condition
    condition: >-
      checks.directory.path.matches('^/(var/(cache|log|tmp)|tmp|run)/') ||
      checks.directory.path.matches('[/_.-](caches?|te?mp|scratch|work|logs?|sessions?|run|thumb(nail)?s|previews)$')
    fail_action: escalate
    reason: An empty directory would hide that data was lost.
  - { use: directory_is_missing, with: { path: "${checks.directory.path}" } }
  - { use: path_is_mounted, with: { path: "${checks.directory.path}" } }
  - name: parent_is_trusted
    type: condition
    condition: checks.parent_is_intact.items[0].owner in ['root', checks.directory.owner]
    fail_action: escalate
    reason: The directory would be in another user's tree.

steps:
  - name: create_directory
    type: file
    operation: directory
    path: ${checks.directory.path}
    owner: "${checks.directory.owner}:"
    mode: "0750"
  - use: start_service_or_job

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job" }
  - { name: has_not_failed, type: condition, condition: "!facts.unit.is_failed", hold: 2s }

no_rollback_reason: Hale removes the directory again if it is still empty. A start cannot be undone.

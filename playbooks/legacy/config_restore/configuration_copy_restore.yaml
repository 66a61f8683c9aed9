metadata:
  name: configuration_copy_restore
  version: "2.0.0"
  ranked: false
  summary: Restore the copy that was made before an edit broke the configuration, and start the service.
  description: >
    nginx, HAProxy, Apache or unbound is down and does not start since its configuration was edited: "systemd unit
    nginx.service failed: result exit-code", its health check fails with "connection refused"; "Error(s) found in
    configuration file", "unknown keyword", "unknown directive", "configuration file test failed", "syntax error". The
    copy that was made before the edit lies beside the file. Sets the edited file aside, puts the copy in its place
    where the software's own test accepts it, and starts the service.
  tags: [configuration, edit, typo, backup, rollback, proxy, web server]
  impact: change
  requires: [systemctl >= 251]
  idempotent: true
  services: []
  not_when: [address already in use, cannot assign requested address]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - kind: unit_failed
        unit: [nginx.service, haproxy.service, apache2.service, unbound.service]
        result: exit-code
    logs:
      - "errors?(\\(s\\))? found in configuration"
      - "configuration file .*test failed"
      - "\\[emerg\\].* in /etc/nginx/"
      - "unknown (keyword|directive)"
      - "syntax error.* in /etc/|/etc/.*syntax error"
  max_route: ask
  scope: service
  max_duration: 5m
  references:
    - https://docs.haproxy.org/2.6/management.html
    - https://nginx.org/en/docs/switches.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  places:
    type: text_list
    description: The directories of its configuration.
    from: >-
      ['haproxy', 'nginx', 'apache2', 'unbound'].filter(name, service.?unit.orValue(service.name).startsWith(name))
      .map(name, '/etc/' + name)
    default: []
  config_test:
    type: text_list
    description: The command that tests the configuration. By default, the service's or the product's own.
    default: []
  since_last_start:
    type: boolean
    description: Whether to consider only the files that changed since the unit last became active.
    default: true
  copies: { obsolete: true }
  unended: { obsolete: true }

target:
  unit: ${params.unit}
  config_test: "${params.config_test != [] ? params.config_test : null}"
  config_paths: ${params.places}

diagnose:
  - name: copy_exists
    type: inspect
    source: files
    path: ${target.config_paths}
    depth: 3
    pattern: (\.(bak([.-]\d.*)?|orig|old|save|backup)|~)$
    where: item.changed_seconds < 30 * 86400 && !item.directory.endsWith('-enabled')
    select: item.path
    expect: result.count > 0
  - { use: config_is_rejected, when: has(target.config_test) }
  - name: cause_is_its_configuration
    type: condition
    when: "!has(target.config_test)"
    condition: facts.cause.kind == 'bad_config'
  - use: unit_failed_to_run
  - name: no_semicolon_is_missing
    type: condition
    when: facts.cause.?evidence.orValue('').matches('is not terminated by|unexpected "}"|invalid number of arguments')
    condition: "false"
    weight: weak
    reason: nginx_semicolon_add would keep the edit.

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: config_is_still_rejected
  - name: last_start
    type: command
    argv: [systemctl, show, --property=ActiveEnterTimestamp, --timestamp=unix, --value, --, "${target.unit}"]
    expect: result.stdout.matches('^@[0-9]+')
    fail_action: escalate
    reason: If it has never run, no configuration is known to be good.
  - name: not_reloaded_since
    type: command
    argv: [journalctl, "--unit=${target.unit}", "--since=${checks.last_start.stdout.trim()}", --grep=^Reload, --quiet]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    fail_action: escalate
    reason: It may have run with a later, valid edit, which the copy would also undo.
  - { name: now, type: command, argv: [date, +%s] }
  - name: changed
    type: inspect
    source: files
    path: ${target.config_paths}
    depth: 3
    where: >-
      item.type != 'directory' && (!params.since_last_start ||
      item.changed_seconds < int(checks.now.stdout.trim()) - int(checks.last_start.stdout.capture('[0-9]+')))
    sort: item.path
    expect: result.count == 2
    fail_action: escalate
    reason: Only one file and its copy may have changed since the last start. A partial rollback was never tested.
  - name: files
    type: value
    values:
      edited: checks.changed.items[0]
      copy: checks.changed.items[1]
      ending: result.copy.path.capture('(?:\\.(?:bak(?:[.-]\\d.*)?|orig|old|save|backup)|(?:\\.\\d[^/]*)?~)$')
    expect: result.copy.path == result.edited.path + result.ending && !result.copy.directory.endsWith('-enabled')
    fail_action: escalate
  - name: copy_is_trustworthy
    type: condition
    condition: >-
      checks.files.edited.age_seconds <= checks.files.copy.changed_seconds &&
      checks.changed.items.all(f, f.type == 'file' && f.uid == 0 && f.permissions.matches('^....-..-.$'))
    fail_action: escalate
    reason: The copy must precede the edit, and only root may be able to write either file.

steps:
  - use: restore_config_copy
    with: { file: "${checks.files.edited.path}", copy: "${checks.files.copy.path}" }
  - { name: start, type: service, operation: restart, timeout: 60s }

verification:
  - use: service_is_healthy

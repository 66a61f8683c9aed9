metadata:
  name: log_shut_by_rotation
  version: "2.0.0"
  summary: Give a rotated log the group and mode that let its shipper read it, and start the shipper.
  description: >
    Since the log was rotated its shipper may not read it: "Permission denied: '/var/log/shop/shop.log'", "failed to
    open file", no new line arrives at the collector, and the shipper fails or waits. logrotate, or somebody by hand,
    gave the log a mode or a group that shuts out who could read the former one. Gives the log the group and the mode of
    its predecessor, or those that its rotation is configured to give it, and starts the shipper if it has failed.
  tags: [logs, shipper, logrotate, permissions, mode]
  impact: change
  idempotent: true
  proof: linted
  services: []
  not_when: [read-only file system]
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events: [{ kind: unit_failed, result: [exit-code, start-limit-hit] }]
    logs:
      - "permission denied.*/var/log/"
      - "/var/log/.*permission denied"
      - "(newest|last|latest) (line|entry|event|message).* old"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/logrotate.8.html

parameters:
  unit:
    type: text
    description: The shipper's unit.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  rotation: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: log_is_denied
    type: journal
    since: 15m
    pattern: (?i)/var/log/[^ ]*[^/]{0,40}permission denied|permission denied[^/]{0,10}/var/log/
    expect: result.count > 0
    timeout: 3500ms
  - name: rotated_log_is_shared
    type: inspect
    weight: weak
    source: files
    path: /var/log
    depth: 3
    pattern: log[.-][0-9]
    where: item.type == 'file' && item.permissions.matches('^...(r|...r)')
    first: 1
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - { use: may_restart, when: "!facts.unit.is_active" }
  - { use: service_account, with: { user: "${facts.unit.user}" } }
  - use: denied_path
  - name: log
    type: inspect
    source: files
    path: ${[checks.denied.path]}
    expect: result.count == 1 && result.items[0].type == 'file' && checks.denied.path.startsWith('/var/log/')
    fail_action: escalate
  - use: user_access
    name: still_denied
    with: { user: "${checks.account.user}", path: "${checks.denied.path}", allowed: false }
  - name: no_other_user_can_swap_files
    type: inspect
    source: files
    path: ${[checks.denied.path.dirname()]}
    where: item.path == '/var/log' || item.uid in [0, checks.log.items[0].uid] && item.mode.matches('[0145]{2}$')
    expect: result.count == 1
    fail_action: escalate
  - name: predecessor
    type: inspect
    source: files
    path: ${checks.denied.path}[.-]*
    where: >-
      item.type == 'file' && item.links == 1 && item.permissions.matches('^...(r|...r)') &&
      item.uid == checks.log.items[0].uid
    sort: item.age_seconds
    select: "[item.mode, item.owner, item.group]"
    first: 1
  - name: rotation
    type: inspect
    source: files
    path: /etc/logrotate.d/*
    skip: item.type != 'file' || item.uid != 0 || !item.mode.matches('[0145]{2}$') || item.name.matches('[.]dpkg-|~$')
    select: >-
      item.text.capture(checks.denied.path.dirname().quoteRegex() + '/(?:[*]|[*].log|' +
      checks.denied.path.basename().quoteRegex() + ')\\s[^{}]*[{][^}]*\n\\s*create +(.*)').words()
  - name: wanted
    type: value
    values:
      models: checks.predecessor.items + checks.rotation.items.filter(create, size(create) == 3)
      mode: result.models[0][0]
      group: result.models[0][2]
    expect: >-
      result.models[0][1] == checks.log.items[0].owner && result.mode.matches('^0?6[46][04]$') &&
      (result.group in checks.account.groups || result.mode.endsWith('4'))
    fail_action: escalate
    reason: Unless an earlier log or logrotate's `create` admits the shipper, the log may be closed on purpose.
  - name: rotated
    type: value
    verified: The file only gets the access that its predecessor has, or that logrotate is configured to give it.
    values: { path: checks.denied.path }

steps:
  - { name: set_group, type: file, operation: owner, path: "${checks.rotated.path}", owner: ":${checks.wanted.group}" }
  - { name: set_mode, type: file, operation: mode, path: "${checks.rotated.path}", mode: "${checks.wanted.mode}" }
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - { use: user_access, with: { user: "${checks.account.user}", path: "${checks.rotated.path}" } }
  - use: service_is_healthy

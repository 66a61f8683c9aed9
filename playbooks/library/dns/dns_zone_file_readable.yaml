metadata:
  name: dns_zone_file_readable
  version: "2.0.0"
  summary: Let a server read a file that its configuration names and that only root can read.
  description: >
    The name server unbound does not start any more since it may not read a zone: "cannot open zonefile
    /etc/unbound/example.zone for example.org.: Permission denied", "auth_zones could not be setup", its unit failed
    with result exit-code and no name resolves. Root wrote the zone anew with a strict umask, and the server runs as a
    user of its own. Lets its group read that one file, which it tells everybody who asks anyway, and starts the server.
  tags: [dns, unbound, zone, zonefile, permissions, umask]
  impact: change
  idempotent: true
  proof: proven
  services: [unbound]
  not_when: [forwarder or upstream name server does not answer, read-only file system]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events: [{ kind: unit_failed, unit: "*unbound*", result: [exit-code, protocol, start-limit-hit] }]
    logs:
      - "zone ?file .*permission denied"
      - "auth_zones could not be set ?up"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://unbound.docs.nlnetlabs.nl/en/latest/manpages/unbound.conf.html#authority-zone-options

parameters:
  unit: { type: text, from: service.unit, default: unbound.service, pattern: '[\w.@:-]+', description: Its unit. }
  settings:
    type: text
    description: The directory of its configuration.
    from: service.config_dir
    default: /etc/unbound
    pattern: "/[A-Za-z0-9_./@-]+"
  configuration:
    type: text
    description: The main configuration file.
    default: /etc/unbound/unbound.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  directive: { type: text, default: zonefile, pattern: "[a-z_-]+", description: The setting that names the file. }
  user: { type: text, default: unbound, description: "Its user, unless the configuration names one." }
  readers: { type: text, default: group, one_of: [group, all], description: Who may read the file afterwards. }
  apply: { type: text, default: restart, one_of: [restart, reload, none], description: How it rereads the file. }

target: { unit: "${params.unit}" }

diagnose:
  - name: zone_file_is_denied
    type: journal
    since: 15m
    pattern: (?i)zone ?file /.*permission denied
    expect: result.count > 0
    timeout: 3500ms
  - { use: unit_failed_to_run, name: is_down }

pre_execution_checks:
  - use: severity_warrants_action
  - { use: unit_failed_to_run, when: params.apply == 'restart' }
  - { use: may_restart, when: params.apply == 'restart' }
  - name: lines
    type: inspect
    source: lines
    path: ["${params.configuration}", "${params.settings}/*-enabled/*", "${params.settings}"]
    follow: true
    depth: 3
    skip: item.name.endsWith('-available') || item.size_bytes > 1048576
    pattern: '^\s*user(name)?[\s:=]|^[^#]*\b${params.directive}[\s:=]'
    select: item.text.trim()
    limit: 100
    fail_action: escalate
  - name: configured
    type: value
    values:
      text: checks.lines.items.join('\n')
      users: result.text.captures('(?m)^user(?:name)?[ \t:=]+"?([\\w-]+)').distinct()
      names: result.text.captures(params.directive + '[ \t:=]+"?([\\w./@-]+)').distinct()
      files: "result.names.map(name, name.startsWith('/') ? name : params.settings + '/' + name)"
    expect: size(result.users) <= 1
    fail_action: escalate
  - { use: service_account, with: { user: "${(checks.configured.users + [params.user])[0]}" } }
  - name: group_is_private
    type: condition
    condition: params.readers == 'all' || !checks.account.group_is_shared
    fail_action: escalate
  - name: file
    type: inspect
    source: files
    path: ${checks.configured.files}
    skip: item.name.matches('(?i)[.](key|private|pem|conf)$') || item.path.matches('^/(home|run|tmp|var/tmp)/')
    where: >-
      item.type == 'file' && item.uid == 0 &&
      (item.gid == 0 && item.mode.matches('^0[46][04]0$') ||
      item.group == checks.account.group && item.mode.matches('^0[46]00$'))
    select: item.path
    expect: result.count == 1
    fail_action: escalate
    reason: A file with another owner or group was closed to the server on purpose.
  - { use: only_root_controls_path, with: { path: "${checks.file.items[0]}" } }
  - use: user_access
    name: still_denied
    with: { user: "${checks.account.user}", path: "${checks.file.items[0]}", allowed: false }
  - name: server_asked_for_file
    type: journal
    when: params.apply != 'none'
    since: 24h
    pattern: (?i)permission denied
    limit: 10
    expect: result.lines.exists(line, line.contains(checks.file.items[0]))
    fail_action: escalate

steps:
  - name: set_group
    type: file
    when: params.readers == 'group'
    operation: owner
    path: ${checks.file.items}
    owner: ":${checks.account.group}"
  - name: allow_reading
    type: file
    operation: mode
    path: ${checks.file.items}
    mode: "${params.readers == 'all' ? 'a+r' : 'g+r'}"
  - { name: restart, type: service, operation: restart, when: params.apply == 'restart', timeout: 90s }
  - { name: reload, type: service, operation: reload, when: params.apply == 'reload' }

verification:
  - { use: user_access, with: { user: "${checks.account.user}", path: "${checks.file.items[0]}" } }
  - use: service_is_healthy

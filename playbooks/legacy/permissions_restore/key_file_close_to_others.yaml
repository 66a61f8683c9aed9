metadata:
  name: key_file_close_to_others
  version: "2.0.0"
  summary: Close a private key to other users when its service refuses it, and start the service.
  description: >
    A service is down and does not start any more, since others may read its private key: 'private key file
    "/etc/ssl/db.key" has group or world access', "permissions 0644 for the host key are too open", "permissions on the
    keyfile are too open". A renewal or a copy left the new key with the usual mode. Closes this one file to all but its
    owner and starts the service.
  tags: [tls, ssl, key, permissions, chmod]
  impact: change
  idempotent: true
  proof: linted
  services: [postgresql, mongodb, ssh, sshd]
  not_when: [the key does not match the certificate, permission denied]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: database.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events: [{ kind: unit_failed, result: [exit-code, protocol, start-limit-hit] }]
    logs:
      - "private key file .* has group or world access"
      - "permissions .* are too open"
  max_route: execute
  scope: service
  max_duration: 65m
  references:
    - https://www.postgresql.org/docs/current/ssl-tcp.html
    - https://www.mongodb.com/docs/manual/core/security-internal-authentication/

parameters:
  unit:
    type: text
    description: The unit that fails.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  places:
    type: text_list
    description: The key, or the directories in which it may be.
    from: "[service.?certificate_key.orValue('/etc')] + (has(service.data_dir) ? [service.data_dir] : [])"
    default: [/etc]
  owner:
    type: text
    description: The user that the service runs as. By default, that of its unit.
    from: "service.?user.orValue((service.?software.orValue('') + service.?unit.orValue('') + service.name)
      .contains('postgres') ? 'postgres' : '')"
    default: ""
    pattern: "([a-z_][a-z0-9_-]*)?"

target: { unit: "${params.unit}" }

diagnose:
  - { use: unit_failed_to_run, name: is_down }
  - name: refused_key_is_open
    type: inspect
    source: files
    path: >-
      ${incident.events.filter(e, e.message.matches('(?i)group or world access|too open'))
      .map(e, e.message.capture('[^\\w./@-](/[\\w./@-]*\\w)')).filter(path, path != '')}
    where: item.type == 'file' && !item.mode.endsWith('00') && item.name.matches('key|[.]pem$')
    select: item.path
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - use: unit_failed_to_run
  - use: may_restart
  - name: refusals
    type: inspect
    source: list
    items: ${facts.log.lines + incident.events.map(e, e.message)}
    pattern: (?i)/.*(has group or world access|are too open)|world-writable config file .* is ignored
    select: item.capture('.*[^\\w./@-](/[\\w./@-]*\\w)')
    first: 10
  - name: refused
    type: value
    values:
      paths: checks.refusals.items.filter(path, path != '').distinct()
      path: result.paths[0]
      user: "params.owner != '' ? params.owner : facts.unit.user"
    expect: >-
      size(result.paths) == 1 && !result.path.contains('/../') &&
      params.places.exists(place, place == '/' || (result.path + '/').startsWith(place + '/'))
    fail_action: escalate
  - name: file
    type: inspect
    source: files
    path: ${checks.refused.paths}
    skip: item.type != 'file' || item.links != 1 || item.size_bytes > 65536 || !item.mode.startsWith('0')
    # A service reads a key of root through its group, which therefore keeps read access.
    where: >-
      item.owner == checks.refused.user ? !item.mode.endsWith('00') :
      item.uid == 0 && item.gid != 0 && !item.mode.matches('[04]0$')
    expect: result.count == 1
    fail_action: escalate
    reason: Other users may depend on a file that is not the service's own.
  - name: holds_secret
    type: inspect
    source: files
    path: ${checks.refused.paths}
    where: >-
      item.text.matches('PRIVATE KEY|^[A-Za-z0-9+/=\\s]+$') ||
      item.owner == checks.refused.user && item.name.matches('pgpass|[.]cnf$')
    select: item.path
    expect: result.count == 1
    fail_action: escalate
  - { name: groups, type: command, argv: [id, --groups, --, "${checks.refused.user}"], fail_action: escalate }
  - name: secret
    type: value
    verified: The file belongs to the service's account or to one of its groups.
    values: { path: checks.refused.path, file: "checks.file.items[0]" }
    expect: >-
      checks.refused.user in ['root', result.file.owner] || string(result.file.gid) in checks.groups.stdout.words()
    fail_action: escalate
    reason: The log names a file of another service.

# The `file` step refuses /root. The owner runs chmod, so a link cannot redirect it to another user's file.
steps:
  - name: close_to_others
    type: command
    argv: [runuser, -u, "${checks.file.items[0].owner}", --,
      chmod, "${checks.file.items[0].owner == checks.refused.user ? 'go=' : 'g-wx,o='}", "${checks.secret.path}"]
  - { name: start, type: service, operation: start, when: "!facts.unit.is_job", timeout: 5m }
  - { name: run_job, type: service, operation: start, when: facts.unit.is_job, timeout: 1h }

verification:
  - { use: job_has_not_failed, when: facts.unit.is_job }
  - { use: service_is_healthy, when: "!facts.unit.is_job" }

rollback:
  - name: restore_mode
    type: command
    undoes: close_to_others
    argv: [runuser, -u, "${checks.file.items[0].owner}", --,
      chmod, "${checks.file.items[0].mode}", "${checks.secret.path}"]

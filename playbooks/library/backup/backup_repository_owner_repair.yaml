metadata:
  name: backup_repository_owner_repair
  version: "2.0.0"
  summary: Return root's files in a Borg or restic repository to the backup's user, and run the backup.
  description: >
    A borg or restic backup that runs as a user of its own fails, since it may not open files of its own repository: its
    systemd unit failed with result exit-code, and its log says "PermissionError: Permission denied" or "open:
    permission denied" of a file below data, index or snapshots. Somebody ran a backup, prune or check as root, and what
    that wrote belongs to root. Gives those files back to the user of the job, runs it again and checks that it ends
    well.
  tags: [backup, borg, restic, repository, permissions, ownership, root]
  impact: change
  idempotent: true
  services: []
  not_when: [what is to be backed up can't be read, the repository is on another host, the repository is already locked]
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events: [{ kind: unit_failed, type: service, result: exit-code }]
    logs:
      - "permission denied: '?/\\S*/(data/[0-9]+|(index|hints|integrity)\\.[0-9]+)"
      - "/(data/[0-9a-f]{2}|index|snapshots|keys|locks)/[0-9a-f]{10,}\\S*: permission denied"
      - "permissionerror:.*/data/[0-9]+"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 4h
  references:
    - https://borgbackup.readthedocs.io/en/stable/usage/notes.html
    - https://restic.readthedocs.io/en/stable/080_examples.html

parameters:
  unit:
    type: text
    description: The backup's unit.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  repository_of_file: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: repository_file_is_denied
    type: journal
    since: 1h
    pattern: (?i)permission denied
    limit: 5
    expect: >-
      result.lines.exists(line, line.matches('/(data/[0-9]+|(index|hints|integrity)[.][0-9]+)') ||
      line.matches('/(data/[0-9a-f]{2}|index|snapshots|keys|locks)/[0-9a-f]{10}'))
    timeout: 3500ms
  - { name: failed_as_own_user, type: condition, condition: "facts.unit.is_failed && facts.unit.user != 'root'" }

pre_execution_checks:
  - use: severity_warrants_action
  - name: repository_is_idle
    type: process
    match:
      cmdline: (^|/)(borg|restic)[^ /]*( .*)? (create|backup|prune|compact|check|forget|delete|recreate|re(pair|build))
    expect: result.count == 0
    fail_action: wait
    max_wait: 45s
  - use: unit_failed_to_run
  - { use: service_account, with: { user: "${facts.unit.user}" } }
  - { use: denied_path, with: { since: 24h } }
  - name: repository
    type: value
    verified: The next check requires that the job's account owns the repository.
    values:
      path: >-
        checks.denied.path.capture(
        '^(/.+)/(data/[0-9a-f/]+|(index|hints|integrity)[.][0-9]+|(index|snapshots|keys|locks)/[0-9a-f]+)$')
    expect: result.path != ''
    fail_action: escalate
  - name: is_repository_of_user
    type: inspect
    source: files
    path: ${checks.repository.path}
    where: item.type == 'directory' && item.owner == checks.account.user
    select: item.entries
    expect: result.count == 1 && 'config' in result.items[0] && 'data' in result.items[0]
    fail_action: escalate
  - { use: tree_has_no_other_owner, with: { path: "${checks.repository.path}", user: "${checks.account.user}" } }
  - name: owned_by_root
    type: inspect
    source: files
    path: ${checks.repository.path}
    depth: 3
    # Only the names that Borg and restic use.
    skip: >-
      item.depth > 0 && !item.name.matches(
      '^(config|nonce|README|data|index|snapshots|keys|locks|[0-9a-f]+|(index|hints|integrity|lock)[.][a-z0-9]+)$')
    where: item.uid == 0 && (item.type == 'directory' || item.type == 'file' && item.links == 1)
    select: item.path
    limit: 2000
    expect: result.count > 0
    timeout: 2m
    fail_action: escalate

steps:
  - name: restore_owner
    type: file
    operation: owner
    path: ${checks.owned_by_root.items}
    owner: "${checks.account.user}:"
    limit: 2000
    timeout: 2m
  - name: run_backup
    type: service
    operation: start
    timeout: 1h
    fail_action: escalate
    reason: After a timeout the backup still runs, and a rollback would take its repository away.

verification:
  - use: job_has_not_failed

metadata:
  name: borg_cache_renew
  version: "2.0.0"
  summary: Delete Borg's damaged cache, and run the backup again.
  description: >
    Every borg backup fails since borg's own cache on this host is damaged: "does not look like a Borg cache", "File
    failed integrity check" of a file below .cache/borg, and the systemd unit of the backup failed with result
    exit-code. The host crashed, or its disk was full, while the cache was written; the repository is sound. Removes
    this one cache, which borg makes anew from the repository, runs the backup again and checks that it ends well.
  tags: [backup, borg, cache, crash, integrity]
  impact: change
  idempotent: true
  services: []
  not_when:
    - a file of the repository failed its integrity check
    - the cache is newer than the repository
    - the repository is already locked
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events:
      - { kind: unit_failed, type: service, result: exit-code }
    logs:
      - "does not look like a borg cache"
      - "failed integrity check: \\S*/borg/[0-9a-f]{20,}/"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 5h
  references:
    - https://borgbackup.readthedocs.io/en/stable/internals/data-structures.html
    - https://borgbackup.readthedocs.io/en/stable/faq.html

parameters:
  unit:
    type: text
    description: The backup's unit.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  damaged_cache: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: log_names_damaged_cache
    type: condition
    condition: >-
      facts.log.lines.exists(line, line.matches('/borg/[0-9a-f]{64}') &&
      line.matches('(?i)does not look like a borg cache|failed integrity check'))
  - { name: backup_failed, type: condition, condition: has(facts.unit) && facts.unit.is_failed }
  - { use: no_borg_is_running, name: borg_is_idle, weight: weak }

pre_execution_checks:
  - use: severity_warrants_action
  - { name: still_failed, type: condition, condition: facts.unit.is_failed }
  - { name: may_start, type: systemd_unit, unit: "${params.unit}", operation: may_start, fail_action: escalate }
  - name: repository_is_trusted
    type: journal
    since: 24h
    pattern: (?i)newer than repository|attack or unsafe|has been replaced|method is different|previously located at
    expect: result.count == 0 && !facts.log.lines.exists(line, line.matches('(?i)newer than repo|attack or unsafe'))
    fail_action: escalate
    reason: If Borg distrusts the repository, the cache is evidence.
  - name: cache
    type: value
    values:
      errors: facts.log.lines.filter(line, line.matches('(?i)does not look like a borg cache|failed integrity check'))
      path: result.errors.join(' ').capture('(?:/[\\w.@-]+)+/borg/[0-9a-f]{64}')
    expect: result.path != '' && !result.path.contains('/../')
    fail_action: escalate
  - name: is_a_cache_of_the_job
    type: inspect
    source: files
    path: ${checks.cache.path}
    where: item.type == 'directory' && item.owner == facts.unit.user && !('data' in item.entries)
    expect: result.count == 1
    fail_action: escalate
    reason: A directory with `data` is a repository.
  - name: is_labeled_as_cache
    type: inspect
    source: lines
    path: ${checks.cache.path}/README
    pattern: ^This is a Borg Backup cache
    expect: result.count > 0
    fail_action: escalate
  - name: only_root_controls_path
    type: command
    when: facts.unit.user == 'root'
    argv: [namei, --long, "${checks.cache.path}"]
    expect: result.stdout.trim().matches('^f:.*(\\n *d.{4}-..-. root .*)+$')
    fail_action: escalate
    reason: Another user could redirect the deletion with a link.
  - { use: no_borg_is_running, fail_action: wait, max_wait: 60s }

steps:
  - name: delete_cache
    type: command
    argv: [runuser, -u, "${facts.unit.user}", --, rm, --recursive, --one-file-system, --, "${checks.cache.path}"]
    timeout: 2m
  - { name: run_backup, type: systemd_unit, operation: start, unit: "${params.unit}", timeout: 1h }

verification:
  - { name: backup_succeeded, type: condition, condition: "!facts.unit.is_failed && facts.unit.result == 'success'" }

no_rollback_reason: Borg rebuilds the cache from the repository.

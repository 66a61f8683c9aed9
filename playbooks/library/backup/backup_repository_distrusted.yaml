metadata:
  name: backup_repository_distrusted
  version: "2.0.0"
  summary: Notify an operator that the backup tool no longer trusts its repository.
  description: >
    The backup failed since its tool does not trust the repository any more: the systemd unit of the backup failed
    with result exit-code, and its log says "newer than repository - this is either an attack or unsafe", "repository
    has been replaced", "encryption method is different", "was previously located at" or "host identification has
    changed". Somebody rolled the storage back to a snapshot, moved or swapped it, and backups may be missing. Running
    it again is useless, and to delete what it remembers hides the loss: a person has to find out why.
  tags: [backup, borg, restic, repository, rollback, security]
  impact: change
  idempotent: true
  services: []
  not_when: [the repository is already locked, the target has no space left]
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "newer than repository"
      - "either an attack or unsafe"
      - "repository has been replaced"
      - "encryption method is different from last time"
      - "unknown unencrypted repository"
      - "repository .*(was )?previously located at"
      - "unit \\S*(backup|restic|borg)\\S* failed"
  max_route: escalate
  references:
    - https://borgbackup.readthedocs.io/en/stable/faq.html
    - https://borgbackup.readthedocs.io/en/stable/internals/security.html

parameters:
  unit:
    type: text
    description: The backup's unit.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
    default: backup.service

target: { unit: "${params.unit}" }

diagnose:
  - name: log_reports_distrust
    type: inspect
    source: list
    items: ${facts.log.lines + incident.events.map(e, e.message)}
    pattern: "(?i)newer than repository|either an attack or unsafe|repository has been replaced|\
      encryption method is different|unknown unencrypted repository|previously located at|\
      host identification has changed"
    expect: result.count > 0

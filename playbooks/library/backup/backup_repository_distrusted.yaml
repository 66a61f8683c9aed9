metadata:
  name: backup_repository_distrusted
  version: "1.0.0"
  description: >
    The backup failed since its tool does not trust the repository any more: the systemd unit of the
    backup failed with result exit-code, and its log says "newer than repository - this is either an attack
    or unsafe", "repository has been replaced", "encryption method is different", "was previously located
    at" or "host identification has changed". Somebody rolled the storage back to a snapshot, moved or
    swapped it, and backups may be missing. Running it again is useless, and to delete what it remembers
    hides the loss: a person has to find out why.
  tags: [backup, borg, restic, repository, rollback, security]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the repository is already locked
    - the target has no space left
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
    description: The unit of the backup.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    default: backup.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"

diagnose:
  # One look at both, its journal and the logs of backups, since a job tells it in one of them only.
  - name: it_says_that_it_does_not_trust_it
    type: command
    argv: [find, /var/log, -maxdepth, "2", -path, /var/log, -exec, journalctl, --unit, "${params.unit}", --lines=20, --reverse, --since=-1d, --output=cat, --quiet, --no-pager, ";",
      -o, -type, f, -mmin, "-1440", "(", -iname, "*backup*", -o, -iname, "*borg*", -o, -iname, "*restic*", ")", "!", -name, "*.gz", -exec, tail, --quiet, --lines=15, "{}", +]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?i)(newer than repository|either an attack or unsafe|repository has been replaced|encryption method is different|unknown unencrypted repository|previously located at|host identification has changed)')"
    timeout: 3500ms

metadata:
  name: backup_target_owner_repair
  version: "2.0.0"
  summary: Return a backup's target directory that root recreated to the backup's user, and run the backup.
  description: >
    A backup, dump, export or rsync copy that runs as a user of its own may not write into its target any more: "cannot
    create /srv/dumps/orders.gz: Permission denied", "PermissionError: Permission denied", "Cannot open: Permission
    denied", "mkstemp failed: Permission denied", and its systemd unit failed with result exit-code. Root made the
    target directory anew, copied it to another disk or restored it, and it belongs to root since. Gives the directory
    to the user of the job, and runs it again.
  tags: [backup, dump, rsync, permissions, ownership, directory, copy, root]
  impact: change
  idempotent: true
  services: []
  not_when: [what is to be backed up can't be read, read-only file system]
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events: [{ kind: unit_failed, type: service, result: exit-code }]
    logs:
      - "(mkstemp|mkdir|recv_generator).* failed: permission denied"
      - "some files/attrs were not transferred"
      - "(cannot|can't|could not|failed to) (create|open|write)\\b.*permission denied"
      - "permission denied.*/(srv|mnt|media|data|backups?)/"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 4h
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html
    - https://man7.org/linux/man-pages/man1/stat.1.html

parameters:
  unit:
    type: text
    description: The job's unit.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  is_backup:
    type: boolean
    description: Whether the job is a backup, which is safe to repeat. By default, its name decides.
    from: >-
      (service.?unit.orValue('') + ' ' + service.name).matches(
      '(?i)(\\b|_)(back-?ups?|(pg|my|mysql|maria|mongo|db|sql)?dump(s|all)?|r?snapshots?|restic|borg|duplicity)(\\b|_)')
    default: false
  named_above: { obsolete: true }
  denied: { obsolete: true }
  files_named: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: target_is_denied
    type: journal
    since: 1h
    pattern: (?i)permission denied
    limit: 5
    # Files in a Borg or restic repository are left to backup_repository_owner_repair.
    expect: >-
      result.lines.exists(line, line.matches('/(srv|mnt|media|data|backups?)/')) &&
      !result.lines.exists(line, line.matches('/(data/[0-9]+|(index|hints|integrity)[.][0-9]+|[0-9a-f]{64})'))
    timeout: 3500ms
  - { name: failed_as_own_user, type: condition, condition: "facts.unit.is_failed && facts.unit.user != 'root'" }
  - name: is_backup_or_rsync
    type: command
    argv: [systemctl, show, --property=ExecStart, --, "${params.unit}"]
    expect: params.is_backup || result.stdout.contains('/rsync ;')

pre_execution_checks:
  - use: severity_warrants_action
  - use: unit_failed_to_run
  - { use: service_account, with: { user: "${facts.unit.user}" } }
  - use: unit_command_line
  - { use: denied_path, with: { since: 24h } }
  - name: job
    type: value
    verified: The following checks require that the unit, or a script of root that it runs, names the directory.
    values:
      is_rsync: >-
        checks.command.programs.map(p, p.basename()) == ['rsync'] && !checks.command.arguments.contains('--remove-s')
      # rsync writes to a tree below the directory that its command names.
      above: checks.command.paths.filter(p, result.is_rsync && checks.denied.path.startsWith(p + '/'))
      directory: "size(result.above) > 0 ? max(result.above) : checks.denied.path.dirname()"
    expect: >-
      (params.is_backup || result.is_rsync) && result.directory.matches('^/(srv|mnt|media|data|backups?|var/backups?)/')
    fail_action: escalate
    reason: Another job may not be safe to repeat, and a directory that others share is not given away.
  - name: file_is_new
    type: command
    argv: [test, "!", -e, "${checks.denied.path}"]
    fail_action: escalate
    reason: An existing file may be a source that was closed to the backup on purpose.
  - { use: only_root_controls_path, with: { path: "${checks.denied.path.dirname()}" } }
  - { use: tree_has_no_other_owner, with: { path: "${checks.job.directory}", user: "${checks.account.user}" } }
  - name: job_names_directory
    type: inspect
    when: "!checks.command.paths.exists(p, (p + '/').startsWith(checks.job.directory + '/'))"
    source: files
    path: ${checks.command.paths}
    follow: true
    where: >-
      item.type == 'file' && item.uid == 0 && item.mode.matches('[0145]{2}$') &&
      item.text.matches('(?m)^([^#\n]*[^\\w./@#\n-])?' + checks.job.directory.quoteRegex() + '([^\\w.@-]|$)')
    select: item.path
    expect: result.count > 0
    fail_action: escalate
    reason: A log line alone is no proof. The unit, or a script that only root can edit, must name the directory.
  - name: last_success
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=1, "--grep=^Finished ", --output=short-unix, --quiet, _PID=1]
    fail_action: escalate
  - name: recreated_since_last_success
    type: command
    argv: [stat, --format=%W, --, "${checks.job.directory}"]
    expect: int(result.stdout.trim()) > int(checks.last_success.stdout.capture('^[0-9]+'))
    fail_action: escalate
    reason: An older directory was taken from the user on purpose.
  - name: directories
    type: inspect
    source: files
    path: ${checks.job.directory}
    depth: 24
    skip: item.type != 'directory' || item.depth > 0 && !checks.job.is_rsync
    where: item.uid == 0
    select: item.path
    timeout: 2m
    fail_action: escalate

steps:
  - name: restore_owner
    type: file
    operation: owner
    path: ${checks.directories.items}
    owner: ${checks.account.user}
  - { name: run_backup, type: service, operation: start, timeout: 1h }

verification:
  - use: job_has_not_failed

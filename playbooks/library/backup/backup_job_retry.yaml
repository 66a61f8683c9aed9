metadata:
  name: backup_job_retry
  version: "1.7.0"
  description: >
    The last backup failed or is too old, and what made it fail has passed: the newest snapshot or
    archive is older than it may be, the backup unit failed, it was killed, the target could not be
    reached, a file changed or vanished as it was read, or the machine was off at its time. Checks that no backup runs and that its target
    answers, runs the job again at low priority and verifies that there is a new backup.
  tags: [backup, retry, snapshot, missed]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the repository is already locked
    - the target has no space left
    - the password of the repository is wrong
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: "*backup*last_success*", direction: below }
      - { metric: "restic_snapshots_latest_time*", direction: below }
    logs:
      - "backup.*(failed|missed|too old|outdated|stale)"
      - "(newest|last|latest) (backup|snapshot|archive) .*(old|ago|never|missing)"
      - "no (recent|new) (backup|snapshot|archive)"
      - "unit \\S*(backup|dump|snapshot|restic|borg|nightly)\\S* failed"
  max_route: execute
  scope: service
  max_duration: 5h
  references:
    - https://restic.readthedocs.io/en/stable/040_backup.html
    - https://borgbackup.readthedocs.io/en/stable/usage/create.html

parameters:
  is_backup:
    type: boolean
    description: Whether the service is a backup; without a `backup_check` its name has to say so.
    from: >-
      has(service.backup_check) || (service.?unit.orValue('') + ' ' +
      service.?name.orValue('')).matches('(?i)(^|[^a-z])(back-?ups?|(pg|my|mysql|maria|mariadb|mongo|ldap|db|database|sql)?-?dumps?|pg_dumpall|snapshots?|restic|borg|borgmatic|duplicity|rsnapshot|kopia|pgbackrest)([^a-z]|$)')
    default: false
  unit:
    type: text
    description: The unit of the backup, unless there is a `backup_command`.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  running:
    type: text
    description: A regular expression over the command lines of backups at work.
    default: "^(\\S*/)?(restic[^ /]*( .*)? (backup|prune)|(python3? )?(\\S*/)?borg( .*)? (create|prune|compact)|duplicity|rsnapshot|pgbackrest)( |$)"
  target:
    type: text
    description: The directory that the backups are written to, where it is on this host.
    from: >-
      has(service.backup_target) ? service.backup_target : has(service.target_check) &&
      service.target_check[size(service.target_check) - 1].matches('^/[A-Za-z0-9_.@/-]+$') ?
      service.target_check[size(service.target_check) - 1] : ''
    default: ""
    pattern: "(/[A-Za-z0-9_.@/-]+)?"
  no_room:
    type: text
    description: A regular expression over the log of a backup that found no room.
    default: "(?i)(no space left on device|disk quota exceeded|not enough (free |disk )?space|ENOSPC|EDQUOT|storage is full|insufficient storage)"
  lasting:
    type: text
    description: A regular expression over the log of a backup that would fail again in the same way.
    default: >-
      (?i)(wrong password|no key found|passphrase supplied .* incorrect|permission denied|access
      ?denied|authentication fail|host key verification failed|read-only file system|already locked|failed to
      create/acquire the lock|(ciphertext|checksum|integrity) (verification failed|error|mismatch)|is
      damaged|corrupt|command not found|unknown (option|flag)|unrecognized (option|argument))
  turned_away:
    type: text
    description: A regular expression over the log, the newest line first, of a backup that just gave way to another's lock.
    default: >-
      ^(?:[^\n]*\n){0,4}[^\n]*(?i:(?:lock|pid) ?file.{0,80}exists|exists.{0,80}running|(?:another|other|already|still|previous).{0,40} running|could ?n.t (?:get|acquire|obtain) (?:the )?lock)
  away:
    type: text
    description: A regular expression over the log of a backup that could not reach what it reads from or writes to.
    default: >-
      (?i)(connection (refused|reset|timed out|closed)|can.?(no)?t connect to|(could ?n.t|could not|unable to|failed to) connect|no
      route to host|network is unreachable|server has gone away|lost connection|database system is (starting up|shutting
      down|in recovery)|connection to server [^\n]{1,200} failed: no such file|server closed the connection)
  unlucky:
    type: text
    description: A regular expression over the log of a backup that met something which was at work on the same files or rows.
    default: >-
      (?i)(file changed as we read it|file removed before we read it|some files vanished|file has vanished|lock wait timeout exceeded|deadlock (found|detected)|canceling
      statement due to (lock timeout|conflict with recovery)|table definition has changed)
  address:
    type: text
    description: An awk program that prints the first address in a log that something could not be reached at.
    default: >-
      tolower($0) !~ /connect|dial|socket/ { next }
      match($0, /\/[A-Za-z0-9_.\/-]+(\.sock|\.s\.PGSQL\.[0-9]+)/) { print substr($0, RSTART, RLENGTH); exit }
      match($0, /[A-Za-z0-9.-]+[\042\047]?,? port [0-9]+/) { at = substr($0, RSTART, RLENGTH); sub(/[^A-Za-z0-9.-]*,? port /, ":", at); print at; exit }
      match($0, /([0-9]+\.[0-9]+\.[0-9]+\.[0-9]+|localhost):[0-9]+/) { print substr($0, RSTART, RLENGTH); exit }
      match($0, /tcp [A-Za-z0-9.-]+:[0-9]+/) { print substr($0, RSTART + 4, RLENGTH - 4); exit }
      match($0, / server on .[A-Za-z0-9.-]+/) { print substr($0, RSTART + 12, RLENGTH - 12) ":3306"; exit }
      /rsync/ && match($0, /\([0-9.]+\)/) { print substr($0, RSTART + 1, RLENGTH - 2) ":873"; exit }
  # Only where the repository and the file of its password are: no password is read.
  setting:
    type: text
    description: An awk program that looks for a setting of restic in a unit and in the script that it starts.
    default: >-
      function look(line) { if (line ~ /^[ \t]*#/) return;
      if (match(line, "(^|[^A-Za-z_])" ARGV[1] "=[\"\047]?[A-Za-z0-9_./:-]+") || line ~ /restic/ && match(line, " (" ARGV[2] ")[ =][\"\047]?[A-Za-z0-9_./:-]+")) {
      line = substr(line, RSTART, RLENGTH); sub(/^.*[ ="\047]/, "", line); if (!found) found = line } }
      BEGIN { while ((getline line < ARGV[3]) > 0) { look(line); if (line ~ /^ExecStart=/ && !script) { sub(/^ExecStart=[-+!@:]*/, "", line);
      n = split(line, word, " "); script = word[1] ~ /\/(ba|da)?sh$/ ? word[2] : word[1]; if (script ~ /^\/(usr\/)?s?bin\//) script = "" } }
      if (script ~ /^\//) while ((getline line < script) > 0) look(line); printf "%s", found }

diagnose:
  - name: it_is_a_backup_and_blames_nothing_that_lasts
    type: condition
    condition: >-
      params.is_backup && !incident.events.exists(e, e.message.matches('(?i)(wrong password|no key
      found|passphrase supplied .* incorrect|permission denied|access ?denied|authentication fail|host key
      verification failed|read-only file system|already locked|failed to create/acquire the
      lock|(ciphertext|checksum|integrity) (verification failed|error|mismatch)|is damaged|corrupt|command not
      found|unknown (option|flag)|unrecognized (option|argument))'))
  - name: there_is_no_new_backup
    type: command
    argv:
      - nice
      - >-
        ${has(service.backup_check) ? service.backup_check : ['find', '/', '-maxdepth', '0', '-exec', 'journalctl', '--unit',
        params.unit, '--lines=15', '--reverse', '--since=-2d', '--output=cat', '--quiet', '--no-pager', ';'] +
        (has(service.log_path) ? ['-exec', 'tail', '--lines=15', service.log_path, ';'] : [])}
    expect_exit: [0, 1, 2, 3]
    expect: >-
      has(service.backup_check) ? result.exit != 0 : result.stdout.contains('Failed to start ') &&
      !result.stdout.matches(params.lasting) && !result.stdout.matches(params.turned_away) &&
      (result.stdout.contains('code=killed, status=9/KILL') || result.stdout.matches(params.away) || result.stdout.matches(params.unlucky))
    timeout: 3500ms
    reason: Without a check of its own only one that was killed, or found somebody away, is known to be worth another run.
  - name: the_target_answers
    type: command
    when: has(service.target_check)
    argv: ["${service.target_check}"]
    expect_exit: [0, 1, 2, 3]
    expect: result.exit == 0
    timeout: 3500ms
  - name: there_is_room_again
    type: file
    when: >-
      incident.events.exists(e, e.message.matches('(?i)(no space left on device|disk quota exceeded|not enough (free
      |disk )?space|ENOSPC|EDQUOT|storage is full|insufficient storage)'))
    path: ${params.target}/*
    operation: stat
    expect: >-
      params.target != '' && result.free_bytes != null && result.used_percent < 98.0 && double(result.free_bytes) *
      double(result.count) > 2.0 * double(result.size_bytes) && (result.used_percent < 66.0 || 2.0 *
      double(result.size_bytes) * (100.0 - result.used_percent) > double(result.free_bytes) * result.used_percent)
    reason: One that found no room finds none again, unless there is enough for two of the size of those that are
      there. Where these are not most of what fills the disk (a repository keeps its data deeper), a third has to be free.
  - name: none_is_at_work
    type: process
    match: { cmdline: "${params.running}" }
    operation: count
    expect: result.count == 0
    weight: weak

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: it_is_told_how
    type: condition
    condition: params.is_backup && (params.unit != '' || has(service.backup_check) && has(service.backup_command))
    fail_action: escalate
    reason: Configure `backup_check`, which ends well if there is a new and sound backup, and `unit` or
      `backup_command` of this service.
  - name: a_backup_is_needed
    type: command
    when: has(service.backup_check)
    argv: ["${service.backup_check}"]
    expect_exit: [0, 1, 2, 3]
    expect: result.exit != 0
    timeout: 2m
    reason: If there is a new one already, nothing has to be done.
  - name: the_target_can_be_reached
    type: command
    when: has(service.target_check)
    argv: ["${service.target_check}"]
    timeout: 30s
    retries: 3
    retry_delay: 5s
    fail_action: escalate
  - name: what_it_logged
    type: command
    when: has(service.log_path)
    argv: [tail, --lines=15, "${service.log_path}"]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches(params.lasting)"
    timeout: 10s
    fail_action: escalate
    reason: What it blames lasts, and it would fail again in the same way.
  - name: what_its_unit_logged
    type: command
    when: params.unit != ''
    argv: [journalctl, --unit, "${params.unit}", --lines=15, --reverse, --since=-2d, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches(params.lasting)"
    timeout: 10s
    fail_action: escalate
    reason: What it blames lasts, and it would fail again in the same way.
  - name: it_was_killed_or_found_somebody_away
    type: command
    when: "!has(service.backup_check)"
    argv: [systemctl, show, "--property=Type,Result,ExecMainStatus,ActiveState", --, "${params.unit}"]
    expect: >-
      result.stdout.contains('ActiveState=failed') && result.stdout.contains('Type=oneshot') &&
      (result.stdout.matches('(?m)^Result=signal$') && result.stdout.matches('(?m)^ExecMainStatus=9$') ||
      result.stdout.matches('(?m)^Result=exit-code$') && (checks.what_its_unit_logged.stdout.matches(params.away) ||
      checks.what_its_unit_logged.stdout.matches(params.unlucky)))
    timeout: 10s
    fail_action: escalate
    reason: Configure `backup_check`; without it nothing tells whether another run could do better. Who stops a job
      with systemctl ends it with signal 15.
  - name: who_was_away
    type: command
    when: >-
      checks.?it_was_killed_or_found_somebody_away.?stdout.orValue('').contains('Result=exit-code') &&
      !checks.what_its_unit_logged.stdout.matches(params.unlucky)
    argv: [awk, "${params.address}"]
    stdin: ${checks.what_its_unit_logged.stdout}
    expect: result.stdout.trim().matches('^(/[A-Za-z0-9_./-]+|[A-Za-z0-9][A-Za-z0-9.-]*:[0-9]{1,5})$')
    timeout: 5s
    fail_action: escalate
    reason: Only what can be asked is known to be back.
  - name: it_is_back
    type: command
    when: checks.?who_was_away.?stdout.orValue('') != ''
    argv:
      - curl
      - --silent
      - --output
      - /dev/null
      - --max-time
      - "2"
      - "${checks.who_was_away.stdout.startsWith('/') ? ['--unix-socket', checks.who_was_away.stdout.trim(), 'http://localhost/'] : ['http://' + checks.who_was_away.stdout.trim() + '/']}"
    expect_exit: [0, 1, 8, 35, 52, 55, 56]
    timeout: 5s
    retries: 30
    retry_delay: 1s
    fail_action: escalate
    reason: It need not speak HTTP, only take a connection.
  - name: there_is_room
    type: file
    when: >-
      checks.?what_it_logged.?stdout.orValue('').matches(params.no_room) ||
      checks.?what_its_unit_logged.?stdout.orValue('').matches(params.no_room) || incident.events.exists(e,
      e.message.matches('(?i)(no space left on device|disk quota exceeded|not enough (free |disk
      )?space|ENOSPC|EDQUOT|storage is full|insufficient storage)'))
    path: ${params.target}/*
    operation: stat
    expect: >-
      params.target != '' && result.free_bytes != null && result.used_percent < 98.0 && double(result.free_bytes) *
      double(result.count) > 2.0 * double(result.size_bytes) && (result.used_percent < 66.0 || 2.0 *
      double(result.size_bytes) * (100.0 - result.used_percent) > double(result.free_bytes) * result.used_percent)
    fail_action: escalate
    reason: Which of the old ones may go, or whether the disk has to grow, is for people to say.
  - name: no_backup_is_at_work
    type: process
    match: { cmdline: "${params.running}" }
    operation: count
    expect: result.count == 0
    fail_action: wait
    max_wait: 30m
  - name: where_it_is_written
    type: command
    when: "!has(service.backup_check) || !has(service.backup_command)"
    argv: [systemctl, show, --property=FragmentPath, --value, --, "${params.unit}"]
    timeout: 10s
  - name: where_its_repository_is
    type: command
    when: "!has(service.backup_check) || !has(service.backup_command)"
    argv: [awk, "${params.setting}", RESTIC_REPOSITORY, "-r|--repo", "${checks.where_it_is_written.stdout.trim()}"]
    timeout: 10s
  - name: where_its_password_is
    type: command
    when: "!has(service.backup_check) || !has(service.backup_command)"
    argv: [awk, "${params.setting}", RESTIC_PASSWORD_FILE, "-p|--password-file", "${checks.where_it_is_written.stdout.trim()}"]
    timeout: 10s
  - name: where_its_environment_is
    type: command
    when: "!has(service.backup_check) || !has(service.backup_command)"
    argv: [awk, "${params.setting}", EnvironmentFile, "--no-such-option", "${checks.where_it_is_written.stdout.trim()}"]
    timeout: 10s

steps:
  - name: run_it_again
    type: command
    when: has(service.backup_check) && has(service.backup_command)
    argv: [nice, -n, "10", "${service.backup_command}"]
    timeout: 1h
    retries: 1
    retry_delay: 30s
    fail_action: escalate
  - name: remove_what_restic_left_locked
    impact: change
    type: command
    when: >-
      checks.?where_its_repository_is.?stdout.orValue('') != '' && checks.?where_its_password_is.?stdout.orValue('').startsWith('/') ||
      checks.?where_its_environment_is.?stdout.orValue('').matches('^-?/') && checks.what_its_unit_logged.stdout.contains('restic')
    argv:
      - systemd-run
      - --quiet
      - --wait
      - --pipe
      - --collect
      - "${checks.where_its_environment_is.stdout.matches('^-?/') ? ['--property=EnvironmentFile=' + checks.where_its_environment_is.stdout] : []}"
      - "${checks.where_its_repository_is.stdout != '' ? ['--setenv=RESTIC_REPOSITORY=' + checks.where_its_repository_is.stdout] : []}"
      - "${checks.where_its_password_is.stdout.startsWith('/') ? ['--setenv=RESTIC_PASSWORD_FILE=' + checks.where_its_password_is.stdout] : []}"
      - restic
      - --quiet
      - --no-cache
      - unlock
    timeout: 2m
    fail_action: warn
    reason: A restic that was killed leaves its lock, and the next run could not prune. Without --remove-all it takes
      only locks of dead processes of this host and those that nobody has refreshed for half an hour.
  - name: start_its_unit_again
    type: systemd_unit
    when: "!has(service.backup_check) || !has(service.backup_command)"
    unit: ${params.unit}
    operation: start
    timeout: 1h
    retries: 1
    retry_delay: 30s
    fail_action: warn
    reason: If it fails again the verification says so, and a playbook for what it complains of now may follow.

verification:
  - name: there_is_a_new_backup
    type: command
    when: has(service.backup_check)
    argv: ["${service.backup_check}"]
    timeout: 5m
    retries: 2
    retry_delay: 5s
  - name: its_unit_ended_well
    type: systemd_unit
    when: "!has(service.backup_check)"
    unit: ${params.unit}
    expect: result.active_state != 'failed' && result.result == 'success'
  - name: its_unit_is_not_failed
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state != 'failed'
    fail_action: warn

no_rollback_reason: A further backup harms nobody; old ones are dropped by the job's own rules.

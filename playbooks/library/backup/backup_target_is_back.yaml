metadata:
  name: backup_target_is_back
  version: "1.0.0"
  description: >
    The systemd unit of a backup failed with result exit-code since its share or disk was away for a moment: "Repository
    /mnt/backup/repo does not exist", "is not a valid repository", "unable to open config file", "Cannot open: No such file
    or directory". The target is there again, with the earlier backups in it. Runs the job once more; nothing is
    created or mounted for it.
  tags: [backup, borg, restic, repository, share, retry]
  impact: routine
  idempotent: true
  proof: proven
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
      - "repository \\S+ does not exist|is not a valid repository"
      - "unable to open config file|is there a repository at"
      - "/(mnt|media|backups?|dumps?)/.*(no such file or directory|directory nonexistent)"
      - "unit \\S*(backup|dump|snapshot|restic|borg)\\S* failed"
  max_route: execute
  scope: service
  max_duration: 3h
  references:
    - https://borgbackup.readthedocs.io/en/stable/usage/general.html
    - https://restic.readthedocs.io/en/stable/040_backup.html

parameters:
  unit:
    type: text
    description: The unit of the backup.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    default: backup.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  is_backup:
    type: boolean
    description: Whether the job is a backup, which may run at any time. Its name has to say so.
    from: >-
      (service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(^|[^a-z])(back-?ups?|(pg|my|mysql|maria|mariadb|mongo|ldap|db|database|sql)?-?dumps?|pg_dumpall|snapshots?|restic|borg|borgmatic|duplicity|rsnapshot)([^a-z]|$)') &&
      !service.?unit.orValue('').matches('(?i)restore|import|prune|clean')
    default: false
  missed:
    type: text
    description: An awk function that returns the directory of backups which a log line misses.
    default: >-
      function missed(line, at) { sub(/^.*: (line )?[0-9]+:/, "> ", line); if (!match(" " line, /[^A-Za-z0-9_.:\/-]\/[A-Za-z0-9_.@:+\/-]*[A-Za-z0-9_]/)) return "";
      at = substr(line, RSTART, RLENGTH - 1); line = tolower(line);
      if (line ~ /repository .*does not exist|not a valid repository|unable to open config file/) { sub(/\/config$/, "", at); return at "/data" }
      if (line !~ /no such file or directory|directory nonexistent/ || at !~ /^\/(mnt|media)\/|\/(backup|dump)s?\//) return "";
      if (line ~ /mkdir| cd: /) return at;
      if (line ~ /^> |cannot (create|open)|open output file/) { sub(/\/[^\/]*$/, "", at); return at } return "" }
  complaints:
    type: text_list
    description: What the incident says is missing.
    from: "incident.events.filter(e, e.message.matches('(?i)repository|config file|no such file|nonexistent')).map(e, '. ' + e.message)"
    default: []
    pattern: "(?s)[.] .*"
  # awk has no test for a directory, but only through one that exists does a way lead up to /dev/null.
  back:
    type: text
    description: >-
      An awk program that prints "there" or "away" for each directory that complaints miss. Where they name none, as the
      last words of tar and rsync, it takes the targets in the unit and its script.
    default: >-
      function tell(at, i) { for (i = 0; i < 32; i++) at = at "/.."; told = 1; print ((getline i < (at "/dev/null")) == 0 ? "there" : "away") }
      function targets(line, n, word) { sub(/#.*/, "", line); for (n = split(line, word, /[ \t"\047=>;]+/); n > 0; n--)
      if (word[n] ~ /^\/((mnt|media)\/|((srv|var|data)\/)?(backup|dump)s?(\/|$))/) { sub(/::.*|\/[^\/:]*[.$%*].*/, "", word[n]); tell(word[n]) } }
      BEGIN { for (a = 2; a < ARGC; a++) if (missed(ARGV[a]) != "") tell(missed(ARGV[a])); if (told) exit;
      while ((getline text < ARGV[1]) > 0) { targets(text); if (match(text, /^ExecStart=[^ ]+/)) script = substr(text, 11, RLENGTH - 10) }
      if (script ~ /^\// && script !~ /^\/(usr\/)?s?bin\//) while (lines++ < 500 && (getline text < script) > 0) targets(text) }

diagnose:
  - name: a_backup_missed_its_target
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=15, --reverse, --since=-2d, --output=cat, --quiet, --no-pager]
    expect: >-
      params.is_backup && !has(service.backup_check) && result.stdout.matches('(?i)repository /.* does not exist|is not a valid
      repository|(unable to open config file|/(mnt|media|backups?|dumps?)/).*(no such file or directory|directory nonexistent)')
    timeout: 3500ms
    reason: One with a `backup_check` is run again by backup_job_retry.
  - name: it_is_there_now
    recheck: true
    type: command
    argv: [awk, "${params.missed} ${params.back}", "/etc/systemd/system/${params.unit}", "${params.complaints}"]
    expect: result.stdout.contains('there') && !result.stdout.contains('away')
  - name: it_failed
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'failed'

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
    condition: incident.severity in ['warning', 'critical']
  - name: it_may_run_at_any_time
    type: condition
    condition: params.is_backup
    fail_action: escalate
  - name: no_backup_or_copy_is_at_work
    type: process
    match: { cmdline: "^(\\S*python[0-9.]* )?(\\S*/)?((borg|restic|duplicity|rsnapshot|cp|mv|tar)( |$)|rsync -?[^-])" }
    operation: count
    expect: result.count == 0
    fail_action: wait
    max_wait: 45s
    reason: A target that is being copied back is not whole yet.
  - name: it_ended_with_an_error
    type: command
    argv: [systemctl, show, "--property=Result,ActiveState", --, "${params.unit}"]
    expect: result.stdout.contains('ActiveState=failed') && result.stdout.contains('Result=exit-code')
    timeout: 10s
    reason: What runs, or ended well since, needs nothing.
  - name: its_timer
    type: command
    argv: [systemctl, show, --property=TriggeredBy, --value, --, "${params.unit}"]
    timeout: 10s
  - name: nobody_has_stopped_its_timer
    type: systemd_unit
    when: checks.its_timer.stdout.trim().matches('^[^ ]+[.]timer$')
    unit: ${checks.its_timer.stdout.trim()}
    expect_state: active
    fail_action: escalate
  - name: what_it_logged
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=15, --reverse, --since=-2d, --output=cat, --quiet, --no-pager]
    timeout: 10s
    fail_action: escalate
  - name: its_target
    type: command
    argv: [awk, '${params.missed} /^Starting .*[.][.][.]$/ { exit } missed($0) != "" { printf "%s", missed($0); exit }']
    stdin: ${checks.what_it_logged.stdout}
    expect: result.stdout.startsWith('/')
    timeout: 10s
    fail_action: escalate
  - name: when_it_began
    type: command
    argv: [systemctl, show, --property=InactiveExitTimestamp, --timestamp=us+utc, --value, --, "${params.unit}"]
    expect: result.stdout.contains('UTC')
    timeout: 10s
    fail_action: escalate
  - name: earlier_backups_are_there
    type: command
    argv: [find, -H, "${checks.its_target.stdout}", -type, f, "!", -empty, "!", -newermt, "${checks.when_it_began.stdout.trim()}", -print, -quit]
    expect: result.stdout != ''
    timeout: 1m
    fail_action: escalate
    reason: One that was made anew may lie on the wrong disk, and a run that ends well would hide that the backups are gone.

steps:
  - name: run_it_again
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    timeout: 1h
    fail_action: escalate

verification:
  - name: it_ended_well
    type: systemd_unit
    unit: ${params.unit}
    expect: result.result == 'success' && result.sub_state in ['dead', 'exited']
    timeout: 5s
    retries: 60
    retry_delay: 5s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    timeout: 2s
    retries: 60
    retry_delay: 5s

no_rollback_reason: A further backup harms nobody; old ones are dropped by the job's own rules.

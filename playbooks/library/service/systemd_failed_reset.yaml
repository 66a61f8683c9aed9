metadata:
  name: systemd_failed_reset
  version: "1.7.0"
  description: >
    A systemd unit is in failed state and systemd has given up on it: "Start request repeated too
    quickly", "Failed with result exit-code", "start-limit-hit", "systemd unit shop.service failed:
    result exit-code", the unit entered failed state after several restarts although its cause has
    passed. Resets the failed state and its counter
    and starts the unit again.
  tags: [systemd, unit, failed, start-limit]
  impact: routine
  remedy: generic_restart
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the unit fails because of a mistake in its configuration
  signature:
    series:
      - { metric: systemd.unit_restarts, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "process.instances", direction: below }
      - { metric: health.up, direction: below }
    logs:
      - "start request repeated too quickly"
      - "failed with result"
      - "start-limit-hit"
      - "entered failed state"
      - "systemd unit .* failed: result (start-limit-hit|exit-code|signal|protocol|resources)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.unit.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html

parameters:
  unit:
    type: text
    description: The unit that failed.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.(service|socket|timer|mount|path)"
  log:
    type: text
    description: Where it logs, if not to the journal; where `log_path` is not configured, the usual place of its software.
    from: "has(service.log_path) ? service.log_path : (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(redis|valkey)') ? '/var/log/redis/redis-server.log' : (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ? '/var/log/mysql/error.log' : ''"
    default: ""
  half_of_it:
    type: text
    description: A regular expression over what a program says that finds a file cut off.
    default: >-
      (?i)(JSONDecodeError: (Unterminated string|Expecting )|unexpected end of (json|input|file|data|stream)|unexpected EOF|^EOFError|end of file reached|premature end of)
  away:
    type: text
    description: A regular expression over what a program says that can't reach somebody whom it needs.
    default: >-
      (?i)(connection (refused|reset)|ECONNREFUSED|can.?(no)?t connect|(could ?n.t|could not|unable to|failed to) connect|database system is (starting up|shutting down))
  paths:
    type: text
    description: An awk program that prints the files that a journal names, but for programs and what they write.
    default: >-
      BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { rest = line[i];
      while (match(rest, /[\/](srv|opt|home|data|mnt|etc|usr\/local|usr\/share|var\/lib|var\/www|var\/cache)[\/][A-Za-z0-9_.@+\/-]+/)) {
      path = substr(rest, RSTART, RLENGTH); before = RSTART > 1 ? substr(rest, RSTART - 1, 1) : " "; rest = substr(rest, RSTART + RLENGTH);
      sub(/[.]+$/, "", path); if (before ~ /[A-Za-z0-9_.\/-]/ || path ~ /[.](py|pyc|rb|js|mjs|php|pl|java|go|so|log|pid|lock)$/ || (path in had) || count >= 30) continue;
      had[path] = 1; count++; printf "%s ", path } } }
  directory:
    type: text
    description: Its runtime directory, which tmpfiles.d may declare.
    from: "has(service.runtime_dir) ? service.runtime_dir : '/run/' + service.?software.orValue(service.name)"
    default: /run
    pattern: "/[A-Za-z0-9_.@/-]+"

diagnose:
  - name: systemd_has_given_up
    measures: true
    type: systemd_unit
    unit: ${params.unit}
    expect: >-
      result.active_state == 'failed' && (result.result == 'start-limit-hit' || !has(result.restarts) || result.restarts >= 3) ?
      (has(result.restarts) || result.result == 'start-limit-hit' ? true : null) : false
    reason: Only services are started again by systemd; of a mount that failed once this tells nothing.
    timeout: 3500ms
  - name: it_was_started_too_often
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: result.stdout.contains('Start request repeated too quickly')
    timeout: 3500ms
    weight: weak
  - name: its_journal_blames_nothing_else
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=100, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(status=21[67]/(group|user)|failed to (load environment files|locate executable)|level=error err=.?unexpected EOF|left-?over process|password authentication failed|access denied for user|login was refused|syntax error|(unknown|unrecognized) (keyword|directive|option|variable|field|parameter|argument|configuration)|illegal argument|invalid (option|config|value)|bad config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|address already in use|(pid|lock) ?file .*exists|[.](pid|lock|lck)[^a-z].{0,60}exists|already locked|(seems|is) already running|(another|other) (instance|process|copy) .*running|invalid permissions|not writable|permission denied([^ ]| [^f]|$))') && !incident.events.exists(e, e.message.matches('(?i)(password authentication failed|access denied for user|login was refused|syntax error|(unknown|unrecognized) (keyword|directive|option|variable|field|parameter|argument|configuration)|illegal argument|invalid (option|config|value)|bad config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|address already in use|(pid|lock) ?file .*exists|[.](pid|lock|lck)[^a-z].{0,60}exists|already locked|(seems|is) already running|(another|other) (instance|process|copy) .*running|invalid permissions|not writable|permission denied([^ ]| [^f]|$))'))"
    timeout: 3500ms
  - name: its_log_blames_nothing_else
    type: command
    when: params.log != ''
    argv: [tail, "--lines=50", "${params.log}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?i)(left-?over process|password authentication failed|access denied for user|login was refused|syntax error|(unknown|unrecognized) (keyword|directive|option|variable|field|parameter|argument|configuration)|illegal argument|invalid (option|config|value)|bad config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|address already in use|(pid|lock) ?file .*exists|[.](pid|lock|lck)[^a-z].{0,60}exists|already locked|(seems|is) already running|(another|other) (instance|process|copy) .*running|invalid permissions|not writable|permission denied([^ ]| [^f]|$))') ? false : null"
    reason: Many write to a file of their own, and not to the journal, why they don't start.
  - name: it_trips_over_what_it_reads
    type: command
    argv: [find, /, -maxdepth, "0", -exec, find, -L, /etc/letsencrypt/live, -mindepth, "2", -maxdepth, "2", -type, l, -name, "*.pem", -printf, "a link to a certificate leads nowhere\\n", -quit, ";", ",",
      -exec, journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-1h, --output=cat, --quiet, --no-pager, ";", ",",
      "!", -exec, test, -e, "${params.directory}", ";", -exec, grep, -rqsE, "^[dDvqQ][!+]* +${params.directory}( |$|/)", /etc/tmpfiles.d, /run/tmpfiles.d, /usr/lib/tmpfiles.d, ";",
      -printf, "its declared directory is gone"]
    expect: >-
      result.stdout.endsWith('its declared directory is gone') ? false :
      result.stdout.startsWith('a link to a certificate leads nowhere') && result.stdout.matches('(?i)no such file') && result.stdout.matches('(?i)(load_cert|load [a-z ]*certificate|/live/[^ \n]*[.]pem)') ? false :
      result.stdout.matches(params.half_of_it) && !incident.events.exists(e, e.message.matches('(?i)(RDB reading|reading the append only file)')) ? null :
      result.stdout.matches('(?m)^[A-Za-z_.]*((Value|Key|Type|Index|Attribute|Assertion|Import|ModuleNotFound|Name|Syntax|Reference|ZeroDivision|JSONDecode|UnicodeDecode)Error: |(NullPointer|NumberFormat|ClassCast|ClassNotFound)Exception)|panic: runtime error|panicked at |could not (map|create) [a-z ]*shared memory') ||
      incident.events.exists(e, e.message.matches('(?i)(RDB reading|reading the append only file|wrong (signature|RDB checksum)|short read or OOM)')) ? false : null
    timeout: 3500ms
    reason: An error of its own logic comes back at the next start, with the same message, file or row;
      of one that found half a file it is seen later whether that is whole by now. Who has lost the
      directory of his socket or pid file, or whose certificate was cleaned up, is helped by another.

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
  - name: look_at_the_unit
    type: systemd_unit
    unit: ${params.unit}
    operation: check
    expect_state: failed
    reason: Only a unit that systemd has given up on is reset.
  - name: its_journal
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(level=error err=.?unexpected EOF|password authentication failed|access denied for user|login was refused|syntax error|(unknown|unrecognized) (keyword|directive|option|variable|field|parameter|argument|configuration)|illegal argument|invalid (option|config|value)|bad config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|address already in use|(pid|lock) ?file .*exists|[.](pid|lock|lck)[^a-z].{0,60}exists|already locked|(seems|is) already running|(another|other) (instance|process|copy) .*running|invalid permissions|not writable|permission denied([^ ]| [^f]|$))')"
    timeout_seconds: 10
    fail_action: escalate
    reason: Where its own words blame a setting or a permission, starting it again helps nobody.
  # Who was started while somebody wrote a file anew found half of it, and systemd gave up before it was whole.
  - name: files_that_it_named
    type: command
    when: checks.its_journal.stdout.matches(params.half_of_it)
    argv: [awk, "${params.paths}", "${checks.its_journal.stdout}"]
    timeout_seconds: 5
    fail_action: warn
  - name: when_it_gave_up
    type: command
    when: checks.?files_that_it_named.?stdout.orValue('').trim() != ''
    argv: [systemctl, show, --timestamp=us+utc, --property=InactiveEnterTimestamp, --value, --, "${params.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: one_that_was_written_since
    type: command
    when: checks.?when_it_gave_up.?stdout.orValue('').trim().endsWith('UTC')
    argv: [env, "--split-string=find ${checks.files_that_it_named.stdout.trim()}", -maxdepth, "0", -type, f, -size, "+0",
      -newermt, "${checks.when_it_gave_up.stdout.trim()}", -print, -quit]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: it_does_not_trip_over_what_it_reads
    type: condition
    condition: >-
      (checks.?one_that_was_written_since.?stdout.orValue('').startsWith('/') ||
      !checks.its_journal.stdout.matches('(?m)^[A-Za-z_.]*((Value|Key|Type|Index|Attribute|Assertion|Import|ModuleNotFound|Name|Syntax|Reference|ZeroDivision|JSONDecode|UnicodeDecode)Error: |(NullPointer|NumberFormat|ClassCast|ClassNotFound)Exception)|panic: runtime error|panicked at |could not (map|create) [a-z ]*shared memory')) &&
      !incident.events.exists(e, e.message.matches('(?i)(RDB reading|reading the append only file|wrong (signature|RDB checksum)|short read or OOM)'))
    fail_action: escalate
    reason: An error of its own logic comes back at the next start, with the same message, file or row.

  - name: what_it_is
    type: command
    argv: [systemctl, show, "--property=Type,RemainAfterExit,ExecMainStatus,TriggeredBy", --, "${params.unit}"]
    expect: >-
      !(result.stdout.contains('Type=oneshot') && result.stdout.contains('RemainAfterExit=no')) ||
      (result.stdout.matches('(?m)^ExecMainStatus=0$') && result.stdout.matches('(?m)^TriggeredBy=[^ ]'))
    timeout_seconds: 10
    fail_action: escalate
    reason: The work of a job that failed by itself, or that nothing starts again, is not done.
  - name: what_it_triggers
    type: command
    when: params.unit.matches('.*[.](path|timer|socket)')
    argv: [systemctl, show, --property=Triggers, --value, --, "${params.unit}"]
    expect: result.stdout.matches('^[A-Za-z0-9_.@:-]+$')
    timeout_seconds: 10
    fail_action: escalate
  - name: what_it_triggers_is_there
    type: command
    when: checks.?what_it_triggers.?stdout.orValue('') != ''
    argv: [systemctl, show, --property=LoadState, --value, --, "${checks.what_it_triggers.stdout}"]
    expect: result.stdout == 'loaded'
    timeout_seconds: 10
    fail_action: escalate
    reason: Somebody has masked or removed what it is to start.
  - name: what_triggers_it
    type: command
    when: params.unit.endsWith('.service')
    argv: [systemctl, show, --property=TriggeredBy, --value, --, "${params.unit}"]
    timeout_seconds: 10
  - name: its_trigger
    type: systemd_unit
    when: checks.?what_triggers_it.?stdout.orValue('').matches('^[A-Za-z0-9_.@:-]+$')
    unit: ${checks.what_triggers_it.stdout}
    expect: "true"
    fail_action: warn
  - name: its_settings_are_those_with_which_it_ran
    type: condition
    condition: checks.?look_at_the_unit.?changed_config_file.orValue('') == ''
    fail_action: escalate
    reason: Somebody changed them since it last ran well, and it ends right after each start. Whether they are wrong
      is for him to say.
  - name: whose_directory_it_would_be
    type: command
    when: params.unit.matches('[A-Za-z0-9_-]+([@.].*)?[.]service')
    argv: [expr, "${params.unit}", ":", '\([A-Za-z0-9_-]*\)']
    timeout_seconds: 5
    fail_action: warn
  - name: runtime_directory_that_it_misses
    type: command
    when: checks.?whose_directory_it_would_be.?stdout.orValue('').trim() != ''
    argv: [find, /, -maxdepth, "0", "!", -exec, test, -e, "/run/${checks.whose_directory_it_would_be.stdout.trim()}", ";",
      -exec, grep, -rqsE, "^[dDvqQ][!+]* +(/var)?/run/${checks.whose_directory_it_would_be.stdout.trim()}( |$|/)", /etc/tmpfiles.d, /run/tmpfiles.d, /usr/lib/tmpfiles.d, ";",
      -printf, "/run/${checks.whose_directory_it_would_be.stdout.trim()}"]
    timeout_seconds: 10
    fail_action: warn
    reason: What tmpfiles.d declares is made at boot alone; who lost it since then can't make his socket or pid file.

steps:
  - name: make_its_runtime_directory
    impact: change
    type: command
    when: checks.?runtime_directory_that_it_misses.?stdout.orValue('').startsWith('/run/')
    argv: [systemd-tmpfiles, --create, "--prefix=${checks.runtime_directory_that_it_misses.stdout.trim()}"]
    timeout_seconds: 30
    fail_action: warn
    reason: With the owner and mode that are declared, as at the next boot.
  - name: forget_the_failures_of_what_it_triggers
    type: systemd_unit
    when: params.unit.matches('.*[.](path|timer|socket)')
    unit: ${checks.what_it_triggers.stdout}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: forget_its_failures
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: escalate
  - name: start_it
    type: systemd_unit
    when: "!(checks.what_it_is.stdout.contains('Type=oneshot') && checks.what_it_is.stdout.contains('RemainAfterExit=no'))"
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
    reason: A job that ends by itself is for what starts it to run again.
  - name: start_it_until_who_it_needs_is_back
    type: command
    when: >-
      checks.its_journal.stdout.matches(params.away) && params.unit.endsWith('.service') &&
      !(checks.what_it_is.stdout.contains('Type=oneshot') && checks.what_it_is.stdout.contains('RemainAfterExit=no'))
    argv: [find, /, -maxdepth, "0", -exec, sleep, "1.5", ";", "(", -exec, systemctl, --quiet, is-active, --, "${params.unit}", ";", -printf, "it stays",
      -o, -exec, sleep, "4", ";", -exec, systemctl, reset-failed, --, "${params.unit}", ";", -exec, systemctl, start, --, "${params.unit}", ";", ")"]
    expect: result.stdout == 'it stays'
    timeout_seconds: 30
    retries: 5
    retry_delay: 100ms
    fail_action: warn
    reason: It fell because somebody did not answer, who may be on his way back. systemd's tries were over in a second or two.
  # A path or a socket fails with what it starts too often, and nothing comes any more.
  - name: forget_the_failure_of_its_trigger
    type: systemd_unit
    when: checks.?its_trigger.?active_state.orValue('') == 'failed'
    unit: ${checks.what_triggers_it.stdout}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: let_it_be_triggered_again
    type: systemd_unit
    when: checks.?its_trigger.?active_state.orValue('') == 'failed'
    unit: ${checks.what_triggers_it.stdout}
    operation: start
    expect_state: active
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_can_be_triggered
    type: systemd_unit
    when: checks.?its_trigger.?active_state.orValue('') == 'failed'
    unit: ${checks.what_triggers_it.stdout}
    expect_state: active
    hold: 2s
  - name: it_is_not_failed
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state != 'failed'
    retries: 10
    retry_delay: 1s
    hold: 2s
  - name: it_stays_active_while_it_answers
    type: systemd_unit
    when: >-
      has(service.health_url) && service.?unit.orValue('') == params.unit &&
      !(checks.what_it_is.stdout.contains('Type=oneshot') && checks.what_it_is.stdout.contains('RemainAfterExit=no'))
    unit: ${params.unit}
    expect: result.active_state == 'active' && result.?restarts.orValue(0) == 0
    retries: 10
    retry_delay: 1s
    hold: 3s
  - name: it_stays_active
    type: systemd_unit
    when: >-
      !(has(service.health_url) && service.?unit.orValue('') == params.unit) &&
      !(checks.what_it_is.stdout.contains('Type=oneshot') && checks.what_it_is.stdout.contains('RemainAfterExit=no'))
    unit: ${params.unit}
    expect: result.active_state == 'active' && result.?restarts.orValue(0) == 0
    retries: 10
    retry_delay: 1s
    hold: 5s
    reason: While systemd starts it again and again it is active at most times one looks.
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms

no_rollback_reason: A unit that was failed has nothing to go back to; if it fails again, systemd
  keeps it failed and a person is told.

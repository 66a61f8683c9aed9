metadata:
  name: cron_service_restart
  version: "1.1.1"
  description: >
    The cron daemon is down or stopped: cron or crond is not running, its unit is inactive or dead,
    scheduled jobs were missed and nothing of crontab has been started for minutes. Starts the daemon
    again and checks that it stays; a missed job is made up for only if the failing check names it.
  tags: [cron, crond, scheduler, jobs, restart]
  impact: routine
  idempotent: true
  proof: proven
  services: [cron, crond, cronie]
  not_when:
    - a single job fails while others run
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "node_systemd_unit_state*", direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "\\bcrond?\\b.*(down|dead|killed|stopped|inactive|not running|gone)"
      - "(scheduled|cron) jobs? .*(missed|not (run|started|executed))"
      - "\\bcrond?(\\.service)?: (main process exited|failed with result)|unit crond?\\.service failed"
  max_route: execute
  scope: service
  max_duration: 30m
  references:
    - https://manpages.debian.org/cron.8
    - https://man7.org/linux/man-pages/man8/cron.8.html

parameters:
  unit:
    type: text
    description: Its unit; cron.service on Debian, crond.service elsewhere.
    from: "service.?unit.orValue('').endsWith('.service') ? service.unit : ''"
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  job:
    type: text
    description: >-
      An awk program over cron's tables that prints, as arguments of systemd-run, the jobs whose program is named in TOLD.
      Only such as are due every hour but not each minute, and are a program with plain words that needs no shell.
      The log of another user than root is not opened for him: that output goes to the journal.
    default: >-
      FNR == 1 { set = ""; odd = 0 } /^[ \t]*(#|$|(MAILTO|MAILFROM|SHELL)[ \t]*=)/ { next }
      /^[ \t]*[^ \t=]+[ \t]*=/ { if ($0 ~ /^[A-Za-z0-9_]+=[A-Za-z0-9_.,:=\/@+-]*$/) set = set " --setenv=" $0; else odd = 1; next }
      { i = $1 == "@hourly" ? 2 : $1 ~ /^[0-9*]/ && $2 ~ /^[*](\/1)?$/ && $3 $4 $5 == "***" ? 6 : 0;
      if (odd || !i || $1 == "*") next;
      user = FILENAME; if (user ~ /^\/etc\//) user = $(i++); else sub(/.*\//, "", user);
      name = program = $i; sub(/.*\//, "", name); sub(/[.][a-z]+$/, "", name); if (program !~ /^\/(opt|srv|usr|home|etc|root|var\/lib)\//) next;
      meant = name !~ /^(cron(d|ie|tab|job)?|jobs?|run|check)$/ && program !~ /^\/usr\/s?bin\// && name ~ /^[A-Za-z0-9_-]+$/ && (" " ENVIRON["TOLD"] " ") ~ ("[ /]" name "[ .:,]");
      words = rest = out = ""; for (; i <= NF && $i ~ /^[A-Za-z0-9_.,:=\/@+-]+$/; i++) words = words " " $i; for (; i <= NF; i++) rest = rest " " $i;
      if (!meant || words == "" || user !~ /^[a-z_][a-z0-9_-]*$/ || rest !~ /^( >>? ?(\/dev\/null|\/[A-Za-z0-9_.\/@-]+[.]log))?( 2>&1)?$/) next;
      if (user == "root" && match(rest, /\/[^ ]+/)) out = " --property=StandardOutput=append:" substr(rest, RSTART, RLENGTH);
      print "--uid=" user set out " --" words }

diagnose:
  - name: no_daemon_is_at_work
    measures: true
    type: command
    argv: [ps, -o, "stat=", -C, "cron,crond"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?m)^[RSDI]') ? false : result.stdout.matches('(?m)^T') ? null : true"
    reason: It is gone. One that was only stopped by a signal goes on where it was, for which there is another playbook.
  - name: its_unit_is_not_running
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    expect: result.active_state != 'active'
    weight: weak

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: its_unit_is_that_of_cron
    type: condition
    condition: >-
      !has(service.unit) || service.unit.endsWith('.service') && (service.unit + ' ' +
      service.?software.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)cron')
    reason: No other service is restarted for it.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: there_is_a_way_to_restart
    type: condition
    condition: params.unit != '' || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_down
    type: command
    argv: [ps, -o, "stat=", -C, "cron,crond"]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?m)^[RSDI]')"
    reason: A daemon at work is left alone.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout: 2m
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: params.unit == ''
    argv: ["${service.restart_command}"]
    timeout: 2m
    fail_action: escalate
  # Only tables that cron itself obeys are read, and the job runs as the user that cron would run it as.
  - name: the_missed_job
    type: command
    when: >-
      incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))
    argv: [find, /etc/crontab, /etc/cron.d, /var/spool/cron, -type, f, "!", -perm, /022, -regextype, posix-extended,
      "(", -user, root, -regex, "/etc/(crontab|cron[.]d/[A-Za-z0-9_-]+)", -o, -regex, "/var/spool/cron/(crontabs/)?[a-z0-9_-]+", ")", -exec, awk, "${params.job}", "{}", +]
    env:
      TOLD: "${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].message}"
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: its_program
    type: command
    when: steps.?the_missed_job.?stdout.orValue('').trim().matches('^--uid=[A-Za-z0-9_.,:=/@+ -]+$')
    argv: [grep, -oP, '^.*? -- \S*/\K\S+']
    stdin: ${steps.the_missed_job.stdout}
    timeout_seconds: 5
    fail_action: warn
  - name: its_runs
    type: process
    when: steps.?its_program.?stdout.orValue('') != ''
    match: { cmdline: "(^|[ /])${steps.its_program.stdout.trim()}( |$)" }
    operation: count
    fail_action: warn
  - name: run_it
    impact: change
    type: command
    when: steps.?its_runs.?count.orValue(1) == 0
    argv: [env, "--split-string=systemd-run --quiet --wait --collect --property=KillMode=process --property=WorkingDirectory=-~ --setenv=PATH=/usr/bin:/bin ${steps.the_missed_job.stdout.trim()}"]
    timeout: 20m
    fail_action: warn
    reason: Cron may have begun it in the same moment; then its check tells whether the work is done.

verification:
  - name: a_daemon_is_at_work
    type: command
    argv: [ps, -o, "stat=", -C, "cron,crond"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?m)^[RSDI]')"
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    expect_state: active
    retries: 5
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1500ms

no_rollback_reason: A restart can't be undone; if the daemon does not stay, a person is told.

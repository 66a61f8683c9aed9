metadata:
  name: log_rotation_copy_aside
  version: "1.0.1"
  description: >
    logrotate fails every night since a copy of one of its files was left beside it in /etc/logrotate.d, where it reads every
    file: logrotate.service failed with result exit-code, "error: nginx.old:1 duplicate log entry for /var/log/nginx/access.log",
    "found error in file nginx.old, skipping". Somebody saved the file before an edit or an upgrade. Sets the copy aside, which logrotate
    passes over anyway, and runs it once.
  tags: [logs, logrotate, rotation, duplicate, copy, backup]
  impact: change
  idempotent: true
  proof: proven
  services: [logrotate]
  not_when:
    - bad line in state file
    - parent directory has insecure permissions
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: "node_systemd_unit_state*", direction: above }
    logs:
      - "duplicate log entry for"
      - "logrotate\\.service.*failed"
      - "unit logrotate\\S* failed"
      - "not rotated|does(n't| not) rotate"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://man7.org/linux/man-pages/man8/logrotate.8.html

parameters:
  config:
    type: text
    description: logrotate's configuration.
    from: service.logrotate_config
    default: /etc/logrotate.conf
    pattern: "/[A-Za-z0-9_.@/-]+"
  state:
    type: text
    description: logrotate's state file.
    from: service.logrotate_state
    default: /var/lib/logrotate/status
    pattern: "/var/lib/[A-Za-z0-9_.@/-]+"
  copies:
    type: text
    description: >-
      An awk program that reads what logrotate complains of, and prints the files that it skips for a log of another file, if each is
      a copy of one that is there, and it complains of nothing else.
    default: >-
      BEGIN { n = split(ARGV[1], name, "\n"); for (i = 1; i <= n; i++) there[name[i]]; ARGV[1] = "" }
      /^error: [A-Za-z0-9_.~-]+:[0-9]+ duplicate log entry for / { f = $2; sub(/:[0-9]+$/, "", f); if (f in had) next; had[f]; of = f;
      if (!sub(/([._-](bak|old|orig|save|saved|backup|copy|disabled|off|20[0-9][0-9])[0-9._-]*|[.][0-9]+|~)$/, "", of) || !(of in there) || !(f in there)) other = 1; it = it "/etc/logrotate.d/" f "\n"; next }
      /^error: found error in (file |\/)/ { next } /^error: / { other = 1 }
      END { if (!other) printf "%s", it }

diagnose:
  - name: a_log_is_named_twice
    measures: true
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: >-
      result.exit == 1 && result.stderr.matches('(?m)^error: [A-Za-z0-9_.~-]+:[0-9]+ duplicate log entry for ')
    timeout: 3500ms
    reason: A dry run, which changes nothing.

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
  - name: only_root_writes_there
    type: command
    argv: [find, /etc/logrotate.d, -maxdepth, "1", "(", "!", -user, root, -o, "!", -type, l, -perm, /022, ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_works_there
    type: command
    argv: [find, /etc/logrotate.d, -maxdepth, "1", -newermt, "5 seconds ago"]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: wait
    max_wait_seconds: 30
    reason: Whoever is at work there may take the copy away himself.
  - name: what_is_there
    type: command
    argv: [find, /etc/logrotate.d, -mindepth, "1", -maxdepth, "1", -type, f, -printf, "%f\n"]
    timeout_seconds: 5
    fail_action: escalate
  - name: what_it_says
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: 1
    timeout: 30s
    reason: One that is content needs nothing.
  - name: copies_that_it_skips
    type: command
    argv: [awk, "${params.copies}", "${checks.what_is_there.stdout}", "-"]
    stdin: ${checks.what_it_says.stderr}
    expect: result.stdout.trim().matches('^/etc/logrotate[.]d/[A-Za-z0-9_.~-]+(\n/etc/logrotate[.]d/[A-Za-z0-9_.~-]+)*$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Of two files that are no copies somebody has to say which one counts.

steps:
  - name: make_a_place_for_them
    type: command
    argv: [mkdir, --parents, --mode=0755, --, "/var/backups/logrotate.${incident.id}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: set_them_aside
    type: command
    argv: [xargs, --no-run-if-empty, mv, --no-clobber, "--target-directory=/var/backups/logrotate.${incident.id}", --]
    stdin: ${checks.copies_that_it_skips.stdout}
    timeout_seconds: 10
  - name: it_is_content
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    timeout: 30s
  - name: rotate
    type: command
    argv: [logrotate, --state, "${params.state}", "${params.config}"]
    timeout: 5m
    fail_action: escalate
  - name: clear_the_failed_unit
    type: command
    argv: [systemctl, reset-failed, logrotate.service]
    timeout_seconds: 10
    fail_action: warn
    reason: Where cron starts it there is no such unit.

verification:
  - name: it_runs_through
    type: command
    argv: [logrotate, --state, "${params.state}", "${params.config}"]
    timeout: 2m
    fail_action: escalate

rollback:
  - name: put_them_back
    type: command
    undoes: set_them_aside
    argv: [find, "/var/backups/logrotate.${incident.id}", -mindepth, "1", -maxdepth, "1", -exec, mv, --no-clobber, --target-directory=/etc/logrotate.d, --, "{}", +]
    timeout_seconds: 10

metadata:
  name: log_rotation_path_missing
  version: "1.0.0"
  description: >
    logrotate fails every night for something that is not there: logrotate.service failed with result exit-code,
    "error verifying olddir path /var/log/shop/old: No such file or directory", "found error in file shop, skipping",
    "error: stat of /var/log/shop/*.log failed: No such file or directory", "unknown user 'shop'". A clean-up removed the directory into which
    old logs are moved, or the software whose log is meant is gone, perhaps with its user, and its file in logrotate.d was left. Makes that directory again,
    lets logrotate pass over a log that does not exist, or puts the file of what is gone aside, and runs it once.
  tags: [logs, logrotate, rotation, olddir, missingok, missing]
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
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_systemd_unit_state*", direction: above }
    logs:
      - "error verifying olddir path"
      - "error: stat of /\\S+ failed: no such file"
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
  missing:
    type: text
    description: >-
      An awk program that prints what logrotate misses, "olddir" or "log" and its path, or "file" and its own file that names
      a user who is gone, if it complains of nothing else and misses one thing.
    default: >-
      /^error: / { if (match($0, /error verifying olddir path [\/][^ ]+: No such file or directory$/)) { it = $0; sub(/^.* olddir path /, "olddir ", it) }
      else if (match($0, /^error: stat of [\/][^ ]+ failed: No such file or directory$/)) { it = $0; sub(/^error: stat of /, "log ", it); sub(/ failed: /, ": ", it) }
      else if (match($0, /^error: [A-Za-z0-9_-]+:[0-9]+ unknown (user|group) '/)) { it = $2; sub(/:.*/, "", it); it = "file /etc/logrotate.d/" it }
      else if ($0 ~ /^error: found error in /) next; else { other = 1; next }
      sub(/: No such file or directory$/, "", it); if (was != "" && it != was) other = 1; was = it }
      END { if (!other) print was }

diagnose:
  - name: it_misses_a_path
    measures: true
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: >-
      result.exit == 1 && result.stderr.matches('(?m)^error: ([^ ]+ error verifying olddir path|stat of) /[^ ]+.*: No such file or directory$|(?m)^error: [A-Za-z0-9_-]+:[0-9]+ unknown (user|group) ')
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
  - name: what_it_says
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: 1
    timeout: 30s
    reason: One that finds everything needs nothing.
  - name: what_it_misses
    type: command
    argv: [awk, "${params.missing}"]
    stdin: ${checks.what_it_says.stderr}
    expect: >-
      result.stdout.trim().matches('^file /etc/logrotate[.]d/[A-Za-z0-9_-]+$') || result.stdout.trim().matches('^(olddir|log) (/var/log|/(srv|opt|data|var|home)/([A-Za-z0-9_@-][A-Za-z0-9_.@-]*/)*logs?)(/[A-Za-z0-9_@*?-][A-Za-z0-9_.@*?-]*)+$')
    timeout_seconds: 5
    fail_action: escalate
    reason: What else is wrong in a configuration has to be corrected by a person.
  - name: the_path
    type: command
    argv: [awk, "BEGIN { split(ARGV[1], word, \" \"); printf \"%s\", word[2] }", "${checks.what_it_misses.stdout.trim()}"]
    expect: result.stdout.startsWith('/')
    timeout_seconds: 5
    fail_action: escalate
  - name: no_file_system_is_missing_there
    type: command
    argv: [awk, -v, "path=${checks.the_path.stdout}", "NR == FNR { up[$2]; next } $1 !~ /^#/ && $2 ~ /^\\/./ && !($2 in up) && index(path \"/\", $2 \"/\") == 1", /proc/1/mounts, /etc/fstab]
    expect: result.stdout.trim() == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: It comes back with its file system.
  # A directory for old logs
  - name: neither_directory_nor_link_is_there
    type: command
    when: checks.what_it_misses.stdout.startsWith('olddir ')
    argv: [find, "${checks.the_path.stdout}", -maxdepth, "0"]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate
    reason: A link leads to a disk that may only be missing.
  - name: what_it_lies_in
    type: command
    when: checks.what_it_misses.stdout.startsWith('olddir ')
    argv: [dirname, --, "${checks.the_path.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: whose_that_is
    type: command
    when: checks.what_it_misses.stdout.startsWith('olddir ')
    argv: [find, "${checks.what_it_lies_in.stdout.trim()}", -maxdepth, "0", -type, d, -printf, "%u"]
    expect: result.stdout.matches('^[a-z_][a-z0-9_-]*$')
    timeout_seconds: 5
    fail_action: escalate
    reason: If that is missing as well, more is gone than a directory for old logs.
  - name: its_mode
    type: command
    when: checks.what_it_misses.stdout.startsWith('olddir ')
    argv: [stat, --format=%a, --, "${checks.what_it_lies_in.stdout.trim()}"]
    expect: result.stdout.trim().matches('^[0-7]+$')
    timeout_seconds: 5
    fail_action: escalate
  # A log that does not exist
  - name: who_names_it
    type: command
    when: checks.what_it_misses.stdout.startsWith('log ')
    argv: [grep, -l, -s, -F, -r, --, "${checks.the_path.stdout}", /etc/logrotate.d]
    expect: result.stdout.trim().matches('^/etc/logrotate[.]d/[A-Za-z0-9_.@-]+$')
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_asked_to_be_told
    type: command
    when: checks.what_it_misses.stdout.startsWith('log ')
    argv: [grep, -q, -w, nomissingok, "${checks.who_names_it.stdout.trim()}"]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate
  # The file of software that is gone
  - name: logs_that_it_names
    type: command
    when: checks.what_it_misses.stdout.startsWith('file ')
    argv: [awk, '{ sub(/#.*/, "") } inside { if ($0 ~ /^[ \t]*}/) inside = 0; next } { for (i = 1; i <= NF; i++) { f = $i; gsub(/["{]/, "", f); if (f ~ /^\//) { sub(/\/[^\/]*$/, "", f); if (!(f in had)) { had[f]; n++; print f } } } if ($0 ~ /{/) inside = 1 }',
      "${checks.the_path.stdout}"]
    expect: result.stdout.trim().matches('^/(var/log|srv|opt|var/opt|var/lib)/[A-Za-z0-9_./@-]+$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Only what has a directory of its own for its logs is known to be gone with it.
  - name: its_logs_are_gone_as_well
    type: command
    when: checks.what_it_misses.stdout.startsWith('file ')
    argv: [find, "${checks.logs_that_it_names.stdout.trim()}", -maxdepth, "0"]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate
    reason: While there are logs, a person has to say whose they are now.

steps:
  - name: put_its_file_aside
    type: command
    when: checks.what_it_misses.stdout.startsWith('file ')
    argv: [mv, --no-target-directory, --, "${checks.the_path.stdout}", "/var/backups/logrotate.${incident.id}"]
    timeout_seconds: 10
  - name: make_the_directory
    type: command
    when: checks.what_it_misses.stdout.startsWith('olddir ')
    argv: [runuser, -u, "${checks.whose_that_is.stdout}", --, mkdir, "--mode=${checks.its_mode.stdout.trim()}", --, "${checks.the_path.stdout}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: As the owner of what it lies in, with the same rights.
  - name: keep_a_copy
    type: command
    when: checks.what_it_misses.stdout.startsWith('log ')
    argv: [cp, --archive, --no-target-directory, --, "${checks.who_names_it.stdout.trim()}", "/var/backups/logrotate.${incident.id}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: Not beside the file, where logrotate would read it as well.
  - name: let_it_pass_over_what_is_not_there
    type: command
    when: checks.what_it_misses.stdout.startsWith('log ')
    argv: [sed, --in-place, --regexp-extended, -e, "/^[[:space:]]*(prerotate|postrotate|firstaction|lastaction|preremove)/,/^[[:space:]]*endscript/!{",
      -e, "/^[^#]*[{][[:space:]]*$/a\\    missingok", -e, "}", "${checks.who_names_it.stdout.trim()}"]
    timeout_seconds: 10
  - name: it_finds_everything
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
  - name: put_it_there_again
    type: command
    when: checks.what_it_misses.stdout.startsWith('file ')
    argv: [mv, --no-target-directory, --, "/var/backups/logrotate.${incident.id}", "${checks.the_path.stdout}"]
    undoes: put_its_file_aside
    timeout_seconds: 10
  - name: put_its_file_back
    type: command
    when: checks.what_it_misses.stdout.startsWith('log ')
    argv: [cp, --archive, --no-target-directory, --, "/var/backups/logrotate.${incident.id}", "${checks.who_names_it.stdout.trim()}"]
    undoes: let_it_pass_over_what_is_not_there
    timeout_seconds: 10

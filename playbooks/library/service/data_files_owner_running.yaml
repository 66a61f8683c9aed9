metadata:
  name: data_files_owner_running
  version: "1.0.2"
  description: >
    A service runs, but can't save anything: its health check gets HTTP status 500 or 503, and it logs "attempt to
    write a readonly database", "Permission denied: '/var/lib/shop/…'", "EACCES" or "not writable", since its data
    were restored or copied as root. Gives files of root in its own data directory back to the user that the unit runs
    as; it is restarted only if it does not get well by itself. Contents are not touched.
  tags: [permissions, ownership, data-directory, chown, sqlite]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - read-only file system
    - permission denied for table
    - read-only transaction
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "write a read-?only database"
      - "permission denied([^ ]| [^f]|$)"
      - "(errno|errcode|error number):? 13\\b|eacces"
      - "(is )?not writable|must be writable"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://www.sqlite.org/rescode.html#readonly_directory

parameters:
  directory:
    type: text
    description: Its data directory, which nothing else uses; where `data_dir` is not configured, the usual one of its name.
    from: "has(service.data_dir) ? service.data_dir : '/var/lib/' + service.name"
    pattern: "/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]+)+"
  refused:
    type: text
    description: What a service says that may not write its data.
    default: "(?i)(write a read-?only database|permission denied([^ ]| [^f]|$)|(errno|errcode|error number):? 13|eacces|not writable|must be writable)"

diagnose:
  - name: some_of_its_data_are_roots
    measures: true
    type: command
    argv: [find, -H, "${params.directory}", -xdev, "(", -type, d, -o, -type, f, ")", "!", -name, "lost+found", -user, root, "!", -perm, /002, "(", "!", -perm, /020, -o, -group, root, ")", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms
  - name: it_runs_as_a_user_of_its_own
    type: command
    when: has(service.unit)
    argv: [systemctl, show, "--property=User,ActiveState", --, "${service.unit}"]
    expect: result.stdout.contains('ActiveState=active') && result.stdout.matches('(?m)^User=.') && !result.stdout.matches('(?m)^User=(root|0)$')
  - name: it_says_that_it_may_not_write
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=60, --reverse, --since=-3min, --output=cat, --quiet, --no-pager]
    expect: result.stdout.matches(params.refused) || incident.events.exists(e, e.message.matches(params.refused))
  - name: its_software_has_no_playbook_of_its_own
    type: condition
    condition: >-
      !service.?software.orValue(service.?name.orValue('')).matches('(?i)^(postgres|mysql|mariadb|percona|redis|valkey|rabbitmq|nats|influx|prometheus)')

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
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: it_runs
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    timeout_seconds: 10
    retries: 5
  - name: its_words
    type: command
    argv: [journalctl, --unit, "${service.unit}", --lines=100, --reverse, --since=-10min, --output=cat, --quiet, --no-pager]
    expect: result.stdout.matches(params.refused) || incident.events.exists(e, e.message.matches(params.refused))
    timeout_seconds: 10
    fail_action: escalate
    reason: Who does not say so may have its data read-only on purpose.
  - name: it_is_ill
    type: command
    when: has(service.health_url)
    argv: [curl, --silent, --fail, --output, /dev/null, --max-time, "3", --, "${service.health_url}"]
    expect_exit: [7, 18, 22, 28, 52, 56]
    timeout_seconds: 5
  - name: user_of_the_unit
    type: command
    argv: [systemctl, show, "--property=User", --value, --, "${service.unit}"]
    expect: "result.stdout.trim().matches('^[a-z_][a-z0-9_-]*$') && result.stdout.trim() != 'root'"
    timeout_seconds: 10
    fail_action: escalate
    reason: One that runs as root may write everything.
  - name: only_root_says_where_it_is
    type: command
    argv: [namei, --long, "${params.directory}"]
    expect: >-
      !result.stdout.matches('(?m)^ *l[^ ]+ +([^r ]|r[^o]|ro[^o]|roo[^t]|root[^ ])') &&
      (!result.stdout.matches('(?m)^ *l') || !result.stdout.matches('(?m)^ *d([^ ]{4}w|[^ ]{7}w|[^ ]+ +([^r ]|r[^o]|ro[^o]|roo[^t]|root[^ ]))[^\n]*\n *[a-z-]'))
    timeout_seconds: 10
    fail_action: escalate
    reason: A directory that was moved to another disk is often left as a link. One that others can lay leads root
      anywhere. Configure `data_dir` of this service as the directory itself.
  - name: its_directory
    type: command
    argv: [realpath, --canonicalize-existing, --, "${params.directory}"]
    expect: "result.stdout.trim().matches('^/[^/ ]+/.+$') && !result.stdout.trim().matches('^(/(bin|boot|dev|etc|home|lib|lib64|proc|root|run|sbin|sys|usr)/.*|/var/(lib|log|cache|spool|opt|tmp|www|backups))$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: What others use too is not given to one of them.
  - name: it_is_a_directory
    type: command
    argv: [find, "${checks.its_directory.stdout.trim()}", -maxdepth, "0", -type, d]
    expect: result.stdout != ''
    timeout_seconds: 10
    fail_action: escalate
  - name: it_is_refused_there
    type: condition
    condition: >-
      checks.its_words.stdout.contains(params.directory + '/') || checks.its_words.stdout.contains(checks.its_directory.stdout.trim() + '/') ||
      checks.its_words.stdout.matches('(?i)(write a read-?only database|not writable|must be writable)') ||
      incident.events.exists(e, e.message.contains(params.directory + '/') || e.message.contains(checks.its_directory.stdout.trim() + '/') ||
      e.message.matches('(?i)(write a read-?only database|not writable|must be writable)')) ||
      !checks.its_words.stdout.matches('(?i)((denied|eacces|(errno|errcode|error number):? 13)([^/\n]{0,20}[^a-z0-9_./-])/[a-z]|(^|[^a-z0-9_./-])/[a-z][^ \n]+[^/\n]{0,40}(denied|eacces|(errno|errcode|error number):? 13))') &&
      !incident.events.exists(e, e.message.matches('(?i)((denied|eacces|(errno|errcode|error number):? 13)([^/\n]{0,20}[^a-z0-9_./-])/[a-z]|(^|[^a-z0-9_./-])/[a-z][^ \n]+[^/\n]{0,40}(denied|eacces|(errno|errcode|error number):? 13))'))
    fail_action: escalate
    reason: Where it is denied a file elsewhere, what root owns here is root's on purpose, as the directory of Debian's Tomcat is.
  - name: nothing_else_is_kept_there
    type: command
    argv: [find, "${checks.its_directory.stdout.trim()}", -xdev, "(", "!", -user, "${checks.user_of_the_unit.stdout.trim()}", "!", -user, root, "!", -nouser, -o, -type, f, -user, root, "(", -perm, /111, -o, "!", -group, root, ")", ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 120
    fail_action: escalate
    reason: Files of a third user, programs of root, and what root lets its group read may be there for a reason that only people know.
  - name: nobody_copies_its_data
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -user, root, -lname, "${checks.its_directory.stdout.trim()}/*", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Root may be copying them still, and half of them would be worse than none.
  - name: some_are_roots
    type: command
    argv: [find, "${checks.its_directory.stdout.trim()}", -xdev, "(", -type, d, -o, -type, f, ")", "!", -name, "lost+found", -user, root, "!", -perm, /002, "(", "!", -perm, /020, -o, -group, root, ")", -print, -quit]
    expect: result.stdout != ''
    timeout_seconds: 60
    fail_action: escalate
    reason: The owner of its files is not what keeps it from writing.

steps:
  - name: give_its_files_back
    type: command
    argv: [find, "${checks.its_directory.stdout.trim()}", -xdev, "(", -type, d, -o, -type, f, -links, "1", ")", "!", -name, "lost+found", "(", -user, root, -o, -nouser, ")",
      -execdir, chown, --no-dereference, "${checks.user_of_the_unit.stdout.trim()}:", "{}", +]
    timeout: 4m
    fail_action: escalate
  # What only its owner could change is changed as its owner: no link that it lays can lead root elsewhere.
  - name: let_it_into_its_directories
    type: command
    argv: [runuser, -u, "${checks.user_of_the_unit.stdout.trim()}", --, find, "${checks.its_directory.stdout.trim()}", -xdev, -name, "lost+found", -prune, -o, -type, d, "!", -perm, "-u=rwx", -exec, chmod, "u+rwx", "{}", ";"]
    timeout: 2m
    fail_action: escalate
  - name: let_it_read_and_write
    type: command
    argv: [runuser, -u, "${checks.user_of_the_unit.stdout.trim()}", --, find, "${checks.its_directory.stdout.trim()}", -xdev, -name, "lost+found", -prune, -o, -type, f, -links, "1", "!", -name, .erlang.cookie, "!", -perm, "-u=rw", -exec, chmod, "u+rw", "{}", +]
    timeout: 2m
    fail_action: escalate
  - name: it_gets_well_by_itself
    type: command
    when: has(service.health_url)
    argv: [curl, --silent, --fail, --output, /dev/null, --max-time, "3", --, "${service.health_url}"]
    expect_exit: [0, 7, 18, 22, 28, 52, 56]
    timeout_seconds: 5
    fail_action: warn
  - name: restart_it
    type: systemd_unit
    when: steps.?it_gets_well_by_itself.?exit.orValue(1) != 0
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
    reason: It may have opened its files when it could only read them.

verification:
  - name: its_data_are_its_own
    type: command
    argv: [find, "${checks.its_directory.stdout.trim()}", -xdev, "(", -type, d, -o, -type, f, ")", "!", -name, "lost+found", -user, root, "!", -perm, /002, "(", "!", -perm, /020, -o, -group, root, ")", -links, "1", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 60
  - name: its_unit_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: Who they belonged to before is what kept it from writing.

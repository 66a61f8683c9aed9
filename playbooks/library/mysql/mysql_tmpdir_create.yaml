metadata:
  name: mysql_tmpdir_create
  version: "1.0.0"
  description: >
    The directory for temporary files of MySQL or MariaDB, its tmpdir, is gone: small queries work, and
    those that sort or group much fail with "Can't create/write to file '/srv/tmp/#sql…' (Errcode: 2
    "No such file or directory")". A clean-up removed it while the server runs. Makes the directory
    again for the server's user and checks that such a query succeeds. The server is not restarted.
  tags: [mysql, mariadb, tmpdir, temporary, directory]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - no space left on device
    - permission denied
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "can't create/write to file.*no such file or directory"
      - "can't create/write to file.*errcode: 2\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/server-system-variables/#tmpdir
    - https://dev.mysql.com/doc/refman/8.4/en/temporary-files.html

parameters:
  connect:
    type: text_list
    description: How the client reaches the server, as an administrator.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  owner:
    type: text
    description: The user that the server runs as.
    from: service.user
    default: mysql
    pattern: "[a-z_][a-z0-9_-]*"
  large_query:
    type: text
    description: A query whose temporary table does not fit into memory.
    default: SELECT COUNT(*) FROM (SELECT DISTINCT COLUMN_TYPE, COLUMN_DEFAULT FROM information_schema.COLUMNS LIMIT 10) AS c

diagnose:
  - name: it_can_make_no_temporary_file
    measures: true
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names, -e, "${params.large_query}"]
    expect_exit: [0, 1]
    expect: "result.stderr.matches('(?i)errcode: 2\\\\b')"
    timeout: 3500ms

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
  - name: where_it_is_to_be
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names, -e, "SELECT @@tmpdir"]
    expect: result.stdout.trim().matches('^(/[A-Za-z0-9_@-][A-Za-z0-9_.@-]*)+/?$')
    timeout_seconds: 10
    fail_action: escalate
    reason: Of several directories a person has to say which is missing.
  - name: it_is_gone
    type: command
    argv: [test, -e, "${checks.where_it_is_to_be.stdout.trim()}"]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate
    reason: Where it is there, something else is wrong with it.
  - name: no_link_leads_there
    type: command
    argv: [test, -L, "${checks.where_it_is_to_be.stdout.trim()}"]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate
  - name: no_file_system_is_missing_there
    type: command
    argv: [awk, -v, "path=${checks.where_it_is_to_be.stdout.trim()}", "NR == FNR { up[$2]; next } $1 !~ /^#/ && $2 ~ /^\\/./ && !($2 in up) && index(path \"/\", $2 \"/\") == 1", /proc/1/mounts, /etc/fstab]
    expect: result.stdout.trim() == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What belongs on a disk of its own must not fill the one beneath.

steps:
  - name: make_it
    type: command
    argv: [mkdir, --mode=0700, --, "${checks.where_it_is_to_be.stdout.trim()}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: If what it lies in is missing as well, more is gone than this directory.
  - name: give_it_to_the_server
    type: command
    argv: [chown, --no-dereference, "${params.owner}:", "${checks.where_it_is_to_be.stdout.trim()}"]
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: a_large_query_succeeds
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names, -e, "${params.large_query}"]
    timeout_seconds: 10
    retries: 5
    retry_delay: 1s
    hold: 2s

no_rollback_reason: An empty directory, which the server's configuration names, does no harm.

metadata:
  name: mysql_tmpdir_create
  version: "2.0.0"
  summary: Recreate the missing temporary directory of a running MySQL or MariaDB server.
  description: >
    The directory for temporary files of MySQL or MariaDB, its tmpdir, is gone: small queries work, and those that
    sort or group much fail with "Can't create/write to file '/srv/tmp/#sql…' (Errcode: 2 "No such file or
    directory")". A clean-up removed it while the server runs. Makes the directory again for the server's user and
    checks that such a query succeeds. The server is not restarted.
  tags: [mysql, mariadb, tmpdir, temporary, directory]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona]
  not_when: [no space left on device, permission denied]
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
    description: The options with which the client connects as an administrator.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : service.?port.orValue(3306) == 3306 ? [] :
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)]
    default: []
  owner:
    type: text
    description: The user that the server runs as.
    from: service.user
    default: mysql
    pattern: "[a-z_][a-z0-9_-]*"
  large_query: { obsolete: true }

target: { mysql_connect: "${size(params.connect) > 0 ? params.connect : null}" }

diagnose:
  # The text columns of this table need a temporary file.
  - name: cannot_create_temporary_file
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, -e,
      SELECT COUNT(DISTINCT COLUMN_TYPE) FROM information_schema.COLUMNS]
    expect_exit: [0, 1]
    expect: result.stderr.matches('(?i)errcode:\\s2\\b')
    timeout: 3500ms
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - { name: setting, type: mysql_query, query: "SELECT @@tmpdir AS path", fail_action: escalate }
  - { name: tmpdir, type: value, values: { path: "checks.setting.rows[0].path.capture('^(.*?)/?$')" } }
  - { use: directory_is_missing, with: { path: "${checks.tmpdir.path}", may_be_only_entry: true } }
  - { use: path_is_mounted, with: { path: "${checks.tmpdir.path}" } }

steps:
  - name: create_directory
    type: file
    operation: directory
    path: ${checks.tmpdir.path}
    owner: "${params.owner}:"
    mode: "0700"

verification:
  - name: temporary_file_can_be_created
    type: mysql_query
    query: SELECT COUNT(DISTINCT COLUMN_TYPE) AS types FROM information_schema.COLUMNS
    retries: 5
    hold: 2s

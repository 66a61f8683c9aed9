metadata:
  name: password_file_close_to_others
  version: "2.0.0"
  alias_of: key_file_close_to_others
  replace_diagnose: true
  summary: Close a backup's password file or SSH key to other users, and run the backup.
  description: >
    A backup or another job that asks PostgreSQL, MariaDB or another host by ssh fails since others may read or write
    its password file or key: 'password file "/home/backup/.pgpass" has group or world access', "no password supplied",
    "World-writable config file '/root/.my.cnf' is ignored", "Access denied (using password: NO)", "Permissions 0644 for
    '/root/.ssh/id_rsa' are too open", "This private key will be ignored". The file was copied or restored with another
    mode, and the client ignores it since. Closes this one file to all but its owner and runs the job again.
  tags: [postgresql, mariadb, ssh, password, pgpass, my.cnf, permissions, chmod, backup, dump]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [password authentication failed, private key file has group or world access]
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
    events: [{ kind: unit_failed, result: exit-code }]
    logs:
      - "password file .* has group or world access"
      - "fe_sendauth: no password supplied"
      - "world-writable config file .* is ignored"
      - "permissions [0-7]+ for '/.*' are too open"
      - "access denied for user .*using password: no"
  max_route: execute
  scope: service
  max_duration: 65m
  references:
    - https://www.postgresql.org/docs/current/libpq-pgpass.html

parameters:
  places: { default: [/] }
  owner: { default: "" }
  is_backup:
    type: boolean
    description: Whether the job is a backup, which is safe to repeat. By default, its name decides.
    from: >-
      (service.?unit.orValue('') + ' ' + service.name).matches(
      '(?i)(\\b|_)(back-?ups?|(pg|my|mysql|db)?dump(s|all)?|r?snapshots?|restic|borg|duplicity|pgbackrest)(\\b|_)')
    default: false
  ignored: { obsolete: true }

diagnose:
  - name: login_fails_without_file
    type: journal
    since: 15m
    limit: 10
    expect: >-
      result.lines.exists(l, l.matches('(?i)password file .* world access|world-writable config|too open')) &&
      result.lines.exists(l, l.matches('no password supplied|password: NO|denied [(]publickey'))
    timeout: 3500ms
  - { use: unit_failed_to_run, name: is_down }

pre_execution_checks:
  - name: is_backup
    type: condition
    condition: params.is_backup
    fail_action: escalate
    reason: Another job may have done part of its work, and may not be safe to repeat.
  - name: file_is_its_own
    type: condition
    condition: checks.file.items[0].owner == checks.refused.user
    fail_action: escalate
  - name: others_could_not_write_it
    type: command
    argv: [namei, --modes, --, "${checks.refused.path}"]
    expect: checks.file.items[0].mode.matches('[0145]{2}$') || result.stdout.matches('(?m)^ d.{8}[-T] ')
    fail_action: escalate
    reason: Another user may have changed it, so an operator must read it first.

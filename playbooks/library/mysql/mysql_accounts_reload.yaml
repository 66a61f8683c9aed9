metadata:
  name: mysql_accounts_reload
  version: "2.0.0"
  summary: Reload the MySQL or MariaDB grant tables when a refused account is stored but not loaded.
  description: >
    MySQL or MariaDB refuses an account that stands in its tables: "Access denied for user 'shop'@'localhost' (using
    password: YES)" (1045, 1698) after a dump of the database mysql was restored, or accounts were inserted by hand,
    and nobody told the server to read them. Reads the accounts and their rights anew with FLUSH PRIVILEGES, which
    ends no session, if the refused one is among those that wait to be read and nobody who may come in now would be
    shut out.
  tags: [mysql, mariadb, access, privileges, restore]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - the password is wrong or was changed
    - the server is down for everybody
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "access denied for user '"
      - "ERROR (1045|1698|1130)\\b"
  max_route: ask
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/flush/
    - https://dev.mysql.com/doc/refman/8.4/en/privilege-changes.html

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }
  waiting: { obsolete: true }

target:
  mysql_connect: ${params.connect}

diagnose:
  - use: mysql_account_is_not_loaded

pre_execution_checks:
  - use: severity_warrants_action
  - name: no_restore_is_running
    type: process
    match: { cmdline: "^([^ ]*/)?(mysql|mariadb)(dump|import|-dump|-import|-upgrade|_upgrade)( |$)" }
    expect: result.count == 0
    fail_action: wait
    max_wait: 60s
  - { use: mysql_account_is_not_loaded, name: account_is_still_not_loaded }

steps:
  - { name: reload_accounts, type: mysql_query, writes: true, query: FLUSH PRIVILEGES }

verification:
  - name: all_accounts_are_loaded
    type: mysql_query
    query: >
      SELECT User FROM mysql.user
      WHERE User RLIKE '^[A-Za-z0-9_-]+$' AND Host <> ''
        AND CONCAT('''', User, '''@''', Host, '''') NOT IN (SELECT grantee FROM information_schema.user_privileges)
    expect: result.row_count == 0
    retries: 5
  - { use: check_passes, retry_delay: 4s }

no_rollback_reason: The previous privileges were only in the server's memory. Its next start would load the same tables.

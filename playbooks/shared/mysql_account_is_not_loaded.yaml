summary: Check that a refused MySQL account is stored but not loaded, and that a reload removes no other.
steps:
  - name: mysql_account_is_not_loaded
    type: mysql_query
    query: >
      SELECT DISTINCT User FROM mysql.user
      WHERE User RLIKE '^[A-Za-z0-9_-]+$' AND Host <> '' AND LOCATE(CONCAT('denied for user ''', User, '''@'), ?)
        AND CONCAT('''', User, '''@''', Host, '''') NOT IN (SELECT grantee FROM information_schema.user_privileges)
        AND EXISTS (SELECT 1 FROM information_schema.user_privileges)
        AND NOT EXISTS (SELECT 1 FROM information_schema.user_privileges
                        WHERE grantee NOT IN (SELECT CONCAT('''', User, '''@''', Host, '''') FROM mysql.user))
    bind: ["${incident.events.map(e, e.message.capture('denied for user .[A-Za-z0-9_-]+.@')).join(' ')}"]
    expect: result.row_count > 0
    timeout: 3500ms
    fail_action: escalate
    reason: A reload does not correct a wrong password, and would lock out accounts that are missing from the tables.

SELECT UNIX_TIMESTAMP() AS read_at, CONCAT(@@global.read_only) NOT IN ('0', 'OFF') AS is_read_only,
       (SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for%lock' AND time > 1)
       + (SELECT COUNT(*) FROM information_schema.innodb_trx
          WHERE trx_state = 'LOCK WAIT' AND trx_wait_started < NOW() - INTERVAL 1 SECOND) AS blocked_sessions;
SELECT @@global.max_connections AS `limit`, COUNT(*) AS total, COALESCE(SUM(command = 'Sleep'), 0) AS idle
FROM information_schema.processlist
WHERE id <> CONNECTION_ID() AND user NOT IN ('system user', 'event_scheduler');
-- The prefix keeps a name that consists of digits text.
SELECT id, CONCAT(':', user) AS user, time AS idle_seconds
FROM information_schema.processlist WHERE command = 'Sleep' ORDER BY time DESC;
SELECT trx_mysql_thread_id AS with_state FROM information_schema.innodb_trx;

-- Each of the following fails if the server lacks the table or the account may not read it.

SELECT CONCAT(':', p.user) AS user, IF(u.own > 0, u.own, @@global.max_user_connections) AS `limit`, total, idle
FROM (SELECT user, COUNT(*) AS total, SUM(command = 'Sleep') AS idle
      FROM information_schema.processlist GROUP BY user) AS p
JOIN (SELECT user, MAX(max_user_connections) AS own FROM mysql.user GROUP BY user) AS u ON u.user = p.user;
-- InnoDB temporary tables (MySQL 8)
SELECT id AS with_state FROM information_schema.innodb_session_temp_tablespaces WHERE purpose = 'USER';
-- GET_LOCK, LOCK TABLES and HANDLER (MariaDB with the metadata_lock_info plugin)
SELECT thread_id AS with_state FROM information_schema.metadata_lock_info;
-- GET_LOCK, LOCK TABLES and HANDLER
SELECT processlist_id AS with_state FROM performance_schema.threads
WHERE thread_id IN (SELECT owner_thread_id FROM performance_schema.metadata_locks);
-- Prepared statements
SELECT processlist_id AS with_state FROM performance_schema.threads
WHERE thread_id IN (SELECT owner_thread_id FROM performance_schema.prepared_statements_instances);
-- User variables
SELECT processlist_id AS with_state FROM performance_schema.threads
WHERE thread_id IN (SELECT thread_id FROM performance_schema.user_variables_by_thread);
-- Transactions that have not touched an InnoDB table
SELECT processlist_id AS with_state FROM performance_schema.threads
WHERE thread_id IN (SELECT thread_id FROM performance_schema.events_transactions_current WHERE state = 'ACTIVE');
-- Sessions that ever ran CREATE TABLE, the only trace of temporary tables in MariaDB and in other engines.
-- The same for LOCK TABLES and HANDLER, where metadata locks are not instrumented.
SELECT processlist_id AS with_state FROM performance_schema.threads
WHERE thread_id IN (
  SELECT thread_id FROM performance_schema.events_statements_summary_by_thread_by_event_name
  WHERE count_star > 0 AND (event_name = 'statement/sql/create_table'
    OR event_name IN ('statement/sql/lock_tables', 'statement/sql/ha_open') AND NOT EXISTS (
      SELECT 1 FROM performance_schema.setup_instruments
      WHERE name = 'wait/lock/metadata/sql/mdl' AND enabled = 'YES')));
-- MySQL 8.4 knows only the first form, and older servers only the second.
SHOW REPLICA STATUS;
SHOW SLAVE STATUS;

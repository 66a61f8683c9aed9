summary: Verify that Redis finishes its background save or rewrite, and that its last snapshot succeeded.
steps:
  - name: save_has_finished
    type: redis_command
    argv: [INFO, persistence]
    expect: >-
      result.info.rdb_bgsave_in_progress + result.info.aof_rewrite_in_progress + result.info.aof_rewrite_scheduled == 0
    retries: 60
    retry_delay: 3s
    fail_action: escalate
    reason: A rollback would disturb the save that is still running.
  - name: save_has_succeeded
    type: redis_command
    argv: [INFO, persistence]
    expect: result.info.rdb_last_bgsave_status == 'ok'
    retries: 10

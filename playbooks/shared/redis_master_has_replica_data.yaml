summary: Check that a Redis master responds and has all the data that `checks.replica.info` reports.
parameters:
  host: { type: text, description: The master's host. }
  port: { type: integer, description: The master's port. }
  options: { type: text_list, default: [], description: Further options of redis-cli. }
steps:
  # `redis_command` reaches only the target.
  - name: master_responds
    type: command
    argv: [redis-cli, -h, "${with.host}", -p, "${with.port}", "${with.options}", --raw, INFO, replication]
    expect: result.stdout.contains('role:master')
    timeout: 5s
    fail_action: escalate
    reason: The master is unreachable, or has become a replica in a failover.
  - name: master_has_replica_data
    type: value
    values:
      same_history: checks.master_responds.stdout.capture('master_replid:(\\w+)') == checks.replica.info.master_replid
      took_over: checks.master_responds.stdout.capture('master_replid2:(\\w+)') == checks.replica.info.master_replid
      offset: int(checks.master_responds.stdout.capture('master_repl_offset:(\\d+)'))
      takeover_offset: int(checks.master_responds.stdout.capture('second_repl_offset:(-?\\d+)'))
    expect: >-
      result.same_history && checks.replica.info.master_repl_offset <= result.offset ||
      result.took_over && checks.replica.info.master_repl_offset < result.takeover_offset
    fail_action: escalate
    reason: A master with another history would overwrite the replica, which may hold the last copy.

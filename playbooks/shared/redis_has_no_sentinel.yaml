summary: No Sentinel monitors the Redis server.
steps:
  - name: no_sentinel_monitors_it
    type: redis_command
    argv: [PUBSUB, NUMSUB, "__sentinel__:hello"]
    expect: result.reply[1] == 0
    fail_action: escalate
    reason: Sentinel decides which server is the master.

summary: rsyslog runs, holds no unsent messages in memory, and would start again.
steps:
  - name: rsyslog_is_running
    type: condition
    condition: has(facts.rsyslog) && has(facts.unit) && has(facts.process) && facts.process.name == 'rsyslogd'
    fail_action: escalate
  - name: no_message_would_be_lost
    type: condition
    condition: >-
      !facts.rsyslog.is_suspended && facts.rsyslog.destinations.unavailable == [] &&
      facts.process.peers.all(peer, peer.state == 'established' && peer.unsent_bytes == 0)
    fail_action: escalate
    reason: While a log server is unavailable, messages may wait in memory.
  - name: config_is_valid
    type: service
    operation: test_config
    argv: [rsyslogd, -N1]
    fail_action: escalate

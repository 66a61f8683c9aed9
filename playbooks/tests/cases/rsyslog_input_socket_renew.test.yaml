defaults:
  facts: { unit: { is_active: true }, rsyslog: { deleted_sockets: [/var/lib/haproxy/dev/log], is_suspended: false } }

cases:
  - name: restarts rsyslog to create the socket again
    expect: { outcome: runs, steps: [restart] }

  - name: does not lose messages that wait to be forwarded
    facts: { rsyslog: { is_suspended: true } }
    expect: { outcome: declines, because: no_message_would_be_lost }

  - name: does not restart it with an invalid configuration
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }

defaults:
  service: { name: mailer, unit: mailer.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: mailer.service, is_active: false, is_changing: false, is_transient: false }
    cause: { kind: crashed }

cases:
  - name: restarts a failed unit
    expect: { outcome: runs, steps: [restart] }

  - name: does not repeat a command that an operator ran with systemd-run
    facts: { unit: { is_transient: true } }
    expect: { outcome: declines, because: unit_is_down }

  - name: does not start a unit whose conditions make this host a standby
    facts: { unit: { keep_stopped_reason: a start condition is not met } }
    expect: { outcome: declines, because: not_meant_to_stay_down }

defaults:
  service: { name: chrony, unit: chrony.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: chrony.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    clock: { daemons: [] }

cases:
  - name: starts chrony if nothing else sets the clock
    expect: { outcome: runs, steps: [restart] }

  - name: does not start it beside another time daemon
    facts: { clock: { daemons: [systemd-timesyncd] } }
    expect: { outcome: declines, because: time_daemon_has_exited }

  - name: does not start it with an invalid configuration
    results:
      chrony_accepts_config:
        valid: false
        output: "Fatal error : Invalid directive at line 7 in file /etc/chrony/chrony.conf"
    expect: { outcome: declines, because: chrony_accepts_config }

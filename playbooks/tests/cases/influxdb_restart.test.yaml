defaults:
  service: { name: influxdb, unit: influxdb.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: influxdb.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not interrupt the loading of its shards
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: starting } }
    expect: { outcome: declines, because: not_starting }

  - name: does not restart on a full disk
    facts: { cause: { kind: disk_full } }
    expect: { outcome: declines, because: cause_is_treatable }

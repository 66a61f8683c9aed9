defaults:
  service: { name: tomcat, unit: tomcat10.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: tomcat10.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not interrupt a slow deployment
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: starting } }
    expect: { outcome: declines, because: not_starting }

  - name: does not restart every application because one returns errors
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: erroring } }
    expect: { outcome: declines, because: cause_is_treatable }

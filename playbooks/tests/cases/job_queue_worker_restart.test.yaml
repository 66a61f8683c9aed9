defaults:
  service: { name: celery, unit: celery.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: celery.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts a worker that crashed
    expect: { outcome: runs, steps: [restart] }

  - name: does not abort the jobs of a busy worker
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: busy } }
    expect: { outcome: declines, because: cause_is_treatable }

  - name: does not restart while its broker is down
    facts: { cause: { kind: dependency_down } }
    expect: { outcome: declines, because: cause_is_treatable }

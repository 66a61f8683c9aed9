defaults:
  service: { name: php-fpm, unit: php8.2-fpm.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: php8.2-fpm.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart workers that wait for a database
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      health: { is_up: false, failure: timeout }
    results: { loses_no_work: { blocked_on: ["10.0.0.5:3306"], client_bytes_per_second: 0 } }
    expect: { outcome: declines, because: loses_no_work }

  - name: keeps a hung pool whose configuration would not load
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }

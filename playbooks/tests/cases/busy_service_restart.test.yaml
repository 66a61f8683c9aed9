defaults:
  service: { name: shop, unit: shop.service }
  incident:
    events:
      - kind: check_failed
        message: CPU CRITICAL at 100 percent
        fields: { check: shop-cpu, output: CPU CRITICAL at 100 percent }
  facts:
    service: { can_restart: true }
    unit:
      name: shop.service
      is_active: true
      is_changing: false
      sub_state: running
      is_transient: false
      triggered_by: []
    process:
      is_application: true
      pids: [410]
      io_bytes: 0
      socket_bytes: 0
      rss_bytes: 30000000
      returning_clients: 0
    activity: { is_working: true, running_threads: 1, socket_bytes_per_second: 0 }
    log: { lines: [] }
  results:
    before:
      facts: { process: { pids: [410], io_bytes: 0, socket_bytes: 0, rss_bytes: 30000000 }, log: { lines: [] } }

cases:
  - name: restarts a service that spins without a sign of work
    expect: { outcome: runs, steps: [restart] }

  - name: does not abort an import
    facts: { process: { io_bytes: 40000000 } }
    expect: { outcome: declines, because: moved_no_data }

  - name: does not abort a computation that accumulates results
    facts: { process: { rss_bytes: 45000000 } }
    expect: { outcome: declines, because: holds_no_results }

  - name: does not restart a service that serves clients
    facts: { process: { returning_clients: 3 } }
    expect: { outcome: declines, because: serves_nobody }

  - name: does not abort work that logs its progress
    facts: { log: { lines: [step 4 of 9] } }
    expect: { outcome: declines, because: logged_nothing }

defaults:
  service: { name: zookeeper, unit: zookeeper.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: zookeeper.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    port: { is_listening: false }

cases:
  - name: starts a server that is down
    expect: { outcome: runs, steps: [restart] }

  - name: does not take a listening server from the ensemble
    facts: { port: { is_listening: true } }
    expect: { outcome: declines, because: nothing_listens }

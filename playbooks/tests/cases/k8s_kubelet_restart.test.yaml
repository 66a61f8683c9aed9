defaults:
  service: { name: kubelet, unit: kubelet.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: kubelet.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { runtime_responds: { exit: 0 }, is_configured: { exists: true } }

cases:
  - name: restarts a kubelet whose runtime works
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart while the container runtime is down
    results: { runtime_responds: { exit: 1 } }
    expect: { outcome: declines, because: runtime_responds }

  - name: does not start the kubelet of a node that has not joined
    results: { is_configured: { exists: false } }
    expect: { outcome: declines, because: is_configured }

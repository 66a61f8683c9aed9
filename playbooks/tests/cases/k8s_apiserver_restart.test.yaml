defaults:
  service: { name: kube-apiserver }
  results:
    is_a_static_pod: { exists: true }
    is_still_not_live: { exit: 124 }
    etcd_is_still_healthy: { body: '{"health":"true"}' }
    container: { stdout: "3f57d9401f8d" }

cases:
  - name: stops the container of a server that does not respond
    expect:
      outcome: runs
      steps: [stop_container]
      actions: { stop_container: crictl stop --timeout 30 3f57d9401f8d }

  - name: does not stop a server that the kubelet would not start again
    results: { is_a_static_pod: { exists: false } }
    expect: { outcome: declines, because: is_a_static_pod }

  - name: does not blame the server while etcd is unhealthy
    results: { etcd_is_still_healthy: { body: '{"health":"false"}' } }
    expect: { outcome: declines, because: etcd_is_still_healthy }

  - name: leaves a server alone that was only slow
    results: { is_still_not_live: { exit: 0 } }
    expect: { outcome: declines, because: is_still_not_live }

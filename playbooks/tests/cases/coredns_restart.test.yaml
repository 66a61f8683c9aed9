defaults:
  service: { name: coredns }
  results: { is_not_scaled_to_zero: { stdout: "2" }, address: { stdout: "10.96.0.10" } }

cases:
  - name: restarts the pods if a lookup fails
    results: { a_lookup_fails: { stdout: "" } }
    expect: { outcome: runs, steps: [restart], actions: { restart: rollout restart deployment/coredns } }

  - name: leaves the cluster's DNS alone while it resolves
    results: { a_lookup_fails: { stdout: "10.96.0.1" } }
    expect: { outcome: declines, because: a_lookup_fails }

  - name: leaves a deployment alone that was scaled to zero
    results: { is_not_scaled_to_zero: { stdout: "0" } }
    expect: { outcome: declines, because: is_not_scaled_to_zero }

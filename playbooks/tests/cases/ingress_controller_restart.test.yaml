defaults:
  service: { name: ingress-nginx }
  results: { rollout: { stdout: 'deployment "ingress-nginx-controller" successfully rolled out' } }

cases:
  - name: restarts ready pods that do not serve
    facts: { health: { is_up: false } }
    expect:
      outcome: runs
      steps: [restart]
      actions: { restart: rollout restart deployment/ingress-nginx-controller }

  - name: does not drop the connections of a controller that serves
    facts: { health: { is_up: true } }
    expect: { outcome: declines, because: is_failing }

  - name: does not restart ready pods without a health check
    expect: { outcome: declines, because: is_failing }

defaults:
  service: { name: shop, container: shop, software: docker }
  facts:
    container: { name: shop, engine: docker, state: exited, health: none, is_job: false }
    cause: { kind: crashed }

cases:
  - name: restarts a crashed container with Docker
    results: { before: { facts: { container: { engine: docker } } } }
    expect: { outcome: runs, probes: { is_down_or_unhealthy: matches }, steps: [restart] }

  - name: restarts an unhealthy container with Podman
    facts:
      container: { engine: podman, state: running, health: unhealthy }
      cause: { kind: erroring }
    results: { before: { facts: { container: { engine: podman } } } }
    expect: { outcome: runs, steps: [restart_with_podman] }

  - name: restarts a hung container as a service
    facts: { container: { state: running, health: unhealthy, sidecars: [] }, cause: { kind: hung } }
    results: { before: { facts: { container: { engine: docker } } } }
    expect: { outcome: runs, steps: [restart_hung] }

  - name: does not race the restart policy
    facts: { container: { state: restarting }, cause: { kind: starting } }
    expect: { outcome: declines, because: not_starting }

  - name: does not restart a crash loop
    facts: { cause: { kind: crash_loop } }
    expect: { outcome: declines, because: is_down_or_unhealthy }

  - name: leaves a container to its orchestrator
    facts: { container: { owner: Nomad } }
    expect: { outcome: declines, because: is_down_or_unhealthy }

  - name: does not run a job again
    facts: { container: { is_job: true } }
    expect: { outcome: declines, because: is_down_or_unhealthy }

  - name: leaves a paused container alone
    facts: { container: { state: paused }, cause: { kind: stopped } }
    expect: { outcome: declines, because: state }

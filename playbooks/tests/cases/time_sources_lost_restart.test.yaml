defaults:
  service: { name: chrony, unit: chrony.service }
  facts: { service: { names: [chrony] }, clock: { chrony: { sources: 0, configured_sources: 2 } } }
  results: { clock_is_right: { stdout: "", stderr: System clock wrong by -0.012 seconds } }

cases:
  - name: restarts chrony while the clock is still right
    expect: { outcome: runs, steps: [restart] }

  - name: does not let a restart step the clock
    results: { clock_is_right: { stderr: System clock wrong by 94.2 seconds } }
    expect: { outcome: declines, because: clock_is_right }

  - name: does not restart if no source is configured
    facts: { clock: { chrony: { configured_sources: 0 } } }
    expect: { outcome: declines, because: sources_are_configured }

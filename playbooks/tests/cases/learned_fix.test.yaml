defaults:
  service: { name: shop }
  incident: { learned_actions: [restart unbound, reload nginx] }

cases:
  - name: repeats what ended the outage before
    expect: { outcome: runs, steps: [repeat] }

  - name: has nothing to repeat for a new outage
    incident: { learned_actions: [] }
    expect: { outcome: declines, because: has_ended_this_way_before }

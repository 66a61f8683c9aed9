summary: The target's unit runs without root and without `CAP_NET_BIND_SERVICE`, but is allowed to have it.
steps:
  - name: unit_lacks_bind_capability
    type: command
    argv: [systemctl, show, "--property=User,AmbientCapabilities,CapabilityBoundingSet", --, "${target.unit}"]
    expect: >-
      result.stdout.matches('CapabilityBoundingSet=.*cap_net_bind_service') &&
      !result.stdout.matches('(?m)^User=(root|0)?$|^AmbientCapabilities=.*cap_net_bind_service')
    fail_action: escalate
    reason: A unit whose bounding set excludes the capability is not meant to have it.

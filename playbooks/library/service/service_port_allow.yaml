metadata:
  name: service_port_allow
  version: "2.0.0"
  summary: Let a unit bind its privileged port until the next boot, and start it.
  description: >
    A service that has a user of its own does not start since its program was replaced, as it may not listen on its
    port below 1024 any more: "listen tcp :80: bind: permission denied", "listen EACCES: permission denied
    0.0.0.0:443", "PermissionError: [Errno 13] Permission denied" at bind, "Permission denied (Bind failed)". A new
    release lost what setcap had given to the old one. Lets the unit use such ports until the next boot, and starts
    it; what its unit should say (AmbientCapabilities) is for its owners.
  tags: [port, bind, privileged, capability, setcap, deploy, permission denied]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [address already in use, permission denied for a file]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: health_check_failed, cause: refused }
      - { kind: unit_failed, result: [exit-code, start-limit-hit] }
    logs:
      - "(bind|listen).*(permission denied|EACCES)"
      - "(permission denied|EACCES).*(bind|listen)"
      - "permissionerror.*permission denied"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man7/capabilities.7.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#AmbientCapabilities=

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  port:
    type: integer
    description: The port that it normally listens on.
    from: >-
      has(service.port) ? service.port : service.health_url.matches('^http://[^/:]+(/|$)') ? 80 :
      service.health_url.matches('^https://[^/:]+(/|$)') ? 443 : 0
    default: 0
    min: 0
    max: 65535

target:
  unit: ${params.unit}
  port: "${params.port > 0 ? params.port : null}"

diagnose:
  - { name: port_is_privileged, type: condition, condition: params.port > 0 && params.port < 1024 }
  - use: bind_was_denied
  - use: unit_lacks_bind_capability

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: kernel_reserves_port
    type: sysctl
    key: net.ipv4.ip_unprivileged_port_start
    expect: params.port > 0 && params.port < 1024 && params.port < int(result.value)
    fail_action: escalate
  - { use: bind_was_denied, name: bind_is_still_denied }
  - { use: unit_lacks_bind_capability, name: unit_still_lacks_capability }
  - { name: port_is_free, type: condition, condition: "!facts.port.is_listening", fail_action: escalate }
  - name: no_pending_unit_changes
    type: condition
    condition: "!facts.unit.needs_daemon_reload"
    fail_action: escalate
    reason: Reloading systemd would also apply an edit that may be incomplete.

steps:
  - use: override_unit_setting
    with: { unit: "${params.unit}", file: zz-hale-port.conf, setting: AmbientCapabilities=CAP_NET_BIND_SERVICE }
  - use: start_service_or_job

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job" }
  - { use: job_has_not_failed, when: facts.unit.is_job }

rollback:
  - use: remove_unit_override
    with: { unit: "${params.unit}", file: zz-hale-port.conf }

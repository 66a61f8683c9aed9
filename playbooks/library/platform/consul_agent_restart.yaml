metadata:
  name: consul_agent_restart
  version: "1.0.4"
  description: >
    The Consul agent on this host is down or cut off: 127.0.0.1:8500 refuses or hangs, serfHealth is
    critical ("Agent not live or unreachable"), "rpc error making call", "failed to sync remote state",
    services of the host vanish from the catalogue while the Consul servers have a leader. Restarts
    the agent and waits until it is alive among the members.
  tags: [consul, agent, discovery]
  impact: routine
  idempotent: true
  services: [consul]
  not_when:
    - no cluster leader
    - acl token not found
    - invalid configuration hcl
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: "consul_health_node_status" }
      - { metric: "consul_serf_lan_member_status", direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "agent not live or unreachable"
      - "agent.*: (failed to sync (remote state|changes)|rpc failed to server)"
      - "consul(agentunhealthy|serviceunhealthy|down)"
      - "unit consul.service failed"
  scope: service
  max_duration: 5m
  proof: linted
  references:
    - https://developer.hashicorp.com/consul/commands/members
    - https://developer.hashicorp.com/consul/api-docs/agent

parameters:
  unit:
    type: text
    description: The unit of the agent, where systemd runs the host.
    from: service.unit
    default: consul.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  address:
    type: text
    description: The agent's HTTP interface.
    from: service.url
    default: http://127.0.0.1:8500
    pattern: "https?://[A-Za-z0-9.:_-]+"

diagnose:
  - name: it_does_not_answer
    type: command
    when: has(service.url) || service.?software.orValue(service.?name.orValue('')).contains('consul')
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", --write-out, "%{http_code}", "${params.address}/v1/status/leader"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout != '200'
    timeout: 3500ms
  - name: its_configuration_is_valid
    type: command
    argv: [consul, validate, -quiet, /etc/consul.d]
    timeout: 3500ms
    weight: weak

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_really_does_not
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "8", --write-out, "%{http_code}", "${params.address}/v1/status/leader"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout != '200'
    timeout_seconds: 10
    retries: 1
    retry_delay: 3s
    reason: An agent that reaches its leader is left alone.
  - name: its_configuration_loads
    type: command
    argv: [consul, validate, -quiet, /etc/consul.d]
    timeout_seconds: 20
    fail_action: escalate
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_reaches_a_leader
    type: http_check
    url: ${params.address}/v1/status/leader
    expect: result.body.matches('"[^"]+:[0-9]+"')
    timeout_seconds: 5
    retries: 30
    retry_delay: 2s
    hold: 10s
  - name: it_is_alive_among_the_members
    type: command
    argv: [consul, members, "-http-addr=${params.address}", -status=alive]
    expect: result.stdout.contains(' alive ')
    timeout_seconds: 15
    retries: 5
    retry_delay: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; an agent's registrations are on its disk.

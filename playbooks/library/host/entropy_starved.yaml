metadata:
  name: entropy_starved
  version: "1.0.0"
  description: >
    The kernel has too little entropy: "random: crng init" is not done long after boot, "uninitialized
    urandom read", TLS handshakes, key generation, sshd or a JVM block for minutes after a start,
    entropy available is below 200. Starts the host's entropy daemon (rngd or haveged).
  tags: [kernel, entropy, random, rng]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: node_entropy_available_bits, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "uninitialized urandom read"
      - "entropy.*(low|exhaust|deplet|starv)"
      - "random: .*crng.*(not|unseeded|init)"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man4/random.4.html

parameters:
  unit:
    type: text
    description: The entropy daemon.
    default: rngd.service
    one_of: [rngd.service, rng-tools.service, rng-tools-debian.service, haveged.service]

diagnose:
  - name: entropy_is_low
    type: command
    argv: [sysctl, -n, kernel.random.entropy_avail]
    expect: int(result.stdout) < 200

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
  - name: entropy_is_still_low
    type: command
    argv: [sysctl, -n, kernel.random.entropy_avail]
    expect: int(result.stdout) < 256
    timeout_seconds: 5

steps:
  - name: start_the_daemon
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: there_is_entropy
    type: command
    argv: [sysctl, -n, kernel.random.entropy_avail]
    expect: int(result.stdout) >= 256
    timeout_seconds: 5
    retries: 20
    retry_delay: 1s
    hold: 2s

no_rollback_reason: An entropy daemon that runs harms nobody.

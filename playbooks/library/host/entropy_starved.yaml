metadata:
  name: entropy_starved
  version: "2.0.0"
  summary: Start the entropy daemon if reading /dev/random blocks, as it can before Linux 5.6.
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
    description: The unit of the entropy daemon.
    default: rngd.service
    one_of: [rngd.service, rng-tools.service, rng-tools-debian.service, haveged.service]

# Since Linux 5.6, /dev/random blocks only early in the boot. Since 5.18, `entropy_avail` is constant after that.
diagnose:
  - name: reading_blocks
    type: command
    argv: [timeout, "1", od, --read-bytes=8, /dev/random]
    expect_exit: [0, 124]
    expect: result.exit == 124

pre_execution_checks:
  - use: severity_warrants_action
  - name: reading_still_blocks
    type: command
    argv: [timeout, "1", od, --read-bytes=8, /dev/random]
    expect_exit: [0, 124]
    expect: result.exit == 124
    reason: The kernel supplies random numbers, so a daemon would change nothing.

steps:
  - name: start_daemon
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout: 30s
    fail_action: escalate

verification:
  - name: reading_succeeds
    type: command
    argv: [timeout, "1", od, --read-bytes=64, /dev/random]
    retries: 20
    hold: 2s

no_rollback_reason: The daemon only adds entropy, so it is left running.

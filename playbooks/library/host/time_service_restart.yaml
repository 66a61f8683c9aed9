metadata:
  name: time_service_restart
  version: "2.0.0"
  alias_of: service_restart
  replace_diagnose: true
  summary: Start the time daemon again if it has exited and no other one sets the clock.
  description: >
    Nobody keeps the clock: chronyd, ntpd or systemd-timesyncd has died, "506 Cannot talk to daemon",
    "systemd unit chrony.service failed", "NTP CRITICAL: No response from NTP server", "System clock
    synchronized: no", NTP service inactive. Starts the time service again and waits until it answers;
    the clock itself is not stepped.
  tags: [time, ntp, chrony, timesyncd, clock, restart]
  proof: proven
  services: [chrony, chronyd, ntp, ntpd, systemd-timesyncd, ntpsec]
  not_when:
    - the time servers can't be reached
    - the clock is wrong by seconds
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: node_timex_sync_status, direction: below }
    events:
      - { kind: unit_down }
      - { kind: unit_failed, unit: ["chrony*", "ntp*", systemd-timesyncd.service] }
    logs:
      - "506 cannot talk to daemon"
      - "(chrony|chronyd|ntpd?|timesyncd).*(down|dead|failed|not running|no (answer|response)|exit)"
      - "clock synchroni[sz]ed: no|NTP service: inactive"
  references:
    - https://chrony-project.org/documentation.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd-timesyncd.service.html

parameters:
  unit:
    type: text
    description: The time daemon's unit.
    from: service.unit
    default: chrony.service
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  causes: { default: [crashed, stopped] }

target: { unit: "${params.unit}" }

diagnose:
  - name: time_daemon_has_exited
    type: condition
    measures: true
    weight: decisive
    condition: >-
      params.unit.matches('(?i)chrony|ntp|timesync|clock') && facts.cause.kind in params.causes &&
      facts.clock.daemons == []

pre_execution_checks:
  - name: no_other_time_daemon
    type: condition
    condition: facts.clock.daemons == []
    fail_action: escalate
    reason: Two daemons would pull the clock back and forth.
  - name: chrony_accepts_config
    type: service
    operation: test_config
    when: params.unit.startsWith('chrony')
    argv: [chronyd, -p]
    expect: "!result.output.matches('at line [0-9]+ in file')"
    fail_action: escalate
    reason: Before version 4, chronyd also fails because it lacks this option.

verification:
  - name: chrony_responds
    type: condition
    when: params.unit.startsWith('chrony')
    condition: has(facts.clock.chrony)
    retries: 10

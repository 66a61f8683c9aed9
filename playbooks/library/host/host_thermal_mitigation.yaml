metadata:
  name: host_thermal_mitigation
  version: "1.0.1"
  description: >
    The host overheats: "CPU0: Core temperature above threshold, cpu clock throttled", "Package
    temperature above threshold", a sensor is critical, fans run at full speed. After a person
    agreed, the CPUs are set to the power-saving governor, so that the host stays up until somebody
    looks at cooling and dust.
  tags: [hardware, temperature, thermal, cpu]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: node_hwmon_temp_celsius, direction: above }
      - { metric: node_thermal_zone_temp, direction: above }
      - { metric: node_cpu_core_throttles_total, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "temperature (is )?above threshold"
      - "(cpu|core|package).*(overheat|throttled|thermal)"
      - "critical temperature reached"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 5m
  references:
    - https://docs.kernel.org/admin-guide/pm/cpufreq.html

parameters:
  governor:
    type: text
    description: The governor meanwhile.
    default: powersave
    one_of: [powersave, conservative]

diagnose:
  - name: it_is_about_heat
    type: condition
    condition: >-
      incident.metric.startsWith('node_') || incident.title.matches('(?i)(temp|therm|heat|throttl|fan|sensor)') ||
      incident.events.exists(e, e.message.matches('(?i)(temperature|therm|heat|throttl|too hot|cooling|\\bfans?\\b|sensor|°)'))
    reason: A busy CPU is none that is too hot.
  - name: it_can_be_slowed_down
    type: command
    argv: [grep, -h, ., /sys/devices/system/cpu/cpu0/cpufreq/scaling_available_governors]
    expect: result.stdout.contains(params.governor)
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
  - name: governor_before
    type: command
    argv: [grep, -h, ., /sys/devices/system/cpu/cpu0/cpufreq/scaling_governor]
    expect: result.stdout != params.governor
    timeout_seconds: 5
    fail_action: escalate
    reason: A host that saves power already has to be cooled by somebody.

steps:
  - name: save_power
    type: command
    argv: [cpupower, frequency-set, --governor, "${params.governor}"]
    timeout_seconds: 20

verification:
  - name: it_saves_power
    type: command
    argv: [grep, -h, ., /sys/devices/system/cpu/cpu0/cpufreq/scaling_governor]
    expect: result.stdout == params.governor
    timeout_seconds: 5
    hold: 2s

rollback:
  - name: the_governor_as_before
    type: command
    argv: [cpupower, frequency-set, --governor, "${checks.governor_before.stdout}"]
    undoes: save_power
    timeout_seconds: 20

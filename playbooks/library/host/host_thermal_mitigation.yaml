metadata:
  name: host_thermal_mitigation
  version: "2.0.0"
  summary: Switch the CPUs of an overheating host to a power-saving governor.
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
  max_duration: 8m
  references:
    - https://docs.kernel.org/admin-guide/pm/cpufreq.html

parameters:
  governor:
    type: text
    description: The CPU frequency governor to set.
    default: powersave
    one_of: [powersave, conservative]

diagnose:
  - name: reported_by_node_exporter
    type: condition
    when: incident.metric.startsWith('node_')
    condition: incident.metric.startsWith('node_')
  - name: incident_is_about_temperature
    type: condition
    when: "!incident.metric.startsWith('node_')"
    condition: >-
      incident.title.matches('(?i)(temp|therm|heat|throttl|fan|sensor)') || incident.events.exists(e,
      e.message.matches('(?i)temperature|therm|heat|throttl|too hot|cooling|\\bfans?\\b|sensor|°'))
    reason: High CPU load alone does not indicate overheating.
  - name: governor_is_available
    type: command
    argv: [grep, -h, ., /sys/devices/system/cpu/cpu0/cpufreq/scaling_available_governors]
    expect: result.stdout.contains(params.governor)
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: previous_governor
    type: command
    argv: [grep, -h, ., /sys/devices/system/cpu/cpu0/cpufreq/scaling_governor]
    expect: result.stdout != params.governor
    timeout: 5s
    fail_action: escalate
    reason: If this governor is already active, the host needs physical cooling.

steps:
  - name: set_governor
    type: command
    argv: [cpupower, frequency-set, --governor, "${params.governor}"]
    timeout: 20s

verification:
  - name: governor_is_active
    type: command
    argv: [grep, -h, ., /sys/devices/system/cpu/cpu0/cpufreq/scaling_governor]
    expect: result.stdout == params.governor
    timeout: 5s
    hold: 2s
  - use: anomaly_recedes
  - { use: check_passes, fail_action: escalate }

rollback:
  - name: restore_governor
    type: command
    argv: [cpupower, frequency-set, --governor, "${checks.previous_governor.stdout}"]
    undoes: set_governor
    timeout: 20s

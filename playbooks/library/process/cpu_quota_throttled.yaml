metadata:
  name: cpu_quota_throttled
  version: "2.0.0"
  summary: Raise a throttled unit's CPU quota until the next boot.
  description: >
    A service is throttled by its own CPU quota: nr_throttled and throttled time rise, latency grows
    and health checks time out while the host's CPU is idle, "CPU throttling high". Widens CPUQuota of
    the unit until the next boot, as long as the host has CPU to give.
  tags: [cpu, cgroup, quota, throttling]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the host's own CPU is busy
  signature:
    series:
      - { metric: "*cpu_throttl*", direction: above }
      - { metric: health.latency_seconds, direction: above }
    logs:
      - "cpu.*throttl"
      - "nr_throttled"
  max_route: ask
  proof: linted
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.resource-control.html#CPUQuota=

parameters:
  quota_percent:
    type: integer
    description: The new quota, in percent of one CPU.
    default: 200
    min: 10
    max: 100000

diagnose:
  - name: unit_has_quota
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=CPUQuotaPerSecUSec, --value, "${service.unit}"]
    expect: result.stdout != 'infinity'
  - name: host_has_idle_cpu
    type: metric_check
    series: system.cpu_percent
    condition: value < 70.0

pre_execution_checks:
  - use: severity_warrants_action
  - name: unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
  - name: control_group
    type: command
    argv: [systemctl, show, --property=ControlGroup, --value, "${service.unit}"]
    expect: result.stdout.startsWith('/')
    timeout: 10s
    fail_action: escalate
  - name: period_is_100_ms
    type: command
    argv: [cut, "-d ", -f2, "/sys/fs/cgroup${checks.control_group.stdout}/cpu.max"]
    expect: result.stdout == '100000'
    timeout: 5s
    fail_action: escalate
  - name: previous_quota
    type: command
    argv: [cut, "-d ", -f1, "/sys/fs/cgroup${checks.control_group.stdout}/cpu.max"]
    expect: result.stdout.matches('^[0-9]{4,}$') && int(result.stdout) < params.quota_percent * 1000
    timeout: 5s
    fail_action: escalate
    reason: The value is in microseconds per 100 ms. The quota must exist and be below the new one.
  - name: host_still_has_idle_cpu
    type: metric_check
    series: system.cpu_percent
    condition: value < 80.0
    fail_action: escalate

steps:
  - name: raise_quota
    type: command
    argv: [systemctl, set-property, --runtime, "${service.unit}", "CPUQuota=${params.quota_percent}%"]
    timeout: 20s
    fail_action: rollback

verification:
  - { name: counters, type: command, argv: [cat, "/sys/fs/cgroup${checks.control_group.stdout}/cpu.stat"] }
  - { name: observe, type: wait, duration: 10s }
  - name: is_rarely_throttled
    type: command
    argv: [cat, "/sys/fs/cgroup${checks.control_group.stdout}/cpu.stat"]
    expect: >-
      int(result.stdout.capture('nr_throttled ([0-9]+)')) -
      int(steps.counters.stdout.capture('nr_throttled ([0-9]+)')) < 25
    reason: It was throttled in a quarter of the 100 periods, so it would use up any quota.
  - name: service_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 20
    retry_delay: 1s
    hold: 2s
  - name: host_is_not_overloaded
    type: metric_check
    series: system.cpu_percent
    condition: value < 95.0

rollback:
  - name: restore_quota
    type: command
    argv: [systemctl, set-property, --runtime, "${service.unit}",
      "CPUQuota=${int(checks.previous_quota.stdout) / 1000}%"]
    undoes: raise_quota
    timeout: 20s

metadata:
  name: cpu_quota_throttled
  version: "1.0.1"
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
  - name: it_has_a_quota
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=CPUQuotaPerSecUSec, --value, "${service.unit}"]
    expect: result.stdout != 'infinity'
  - name: the_host_has_cpu_to_give
    type: metric_check
    series: system.cpu_percent
    condition: value < 70.0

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
  - name: it_has_a_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
  - name: its_cgroup
    type: command
    argv: [systemctl, show, --property=ControlGroup, --value, "${service.unit}"]
    expect: result.stdout.startsWith('/')
    timeout_seconds: 10
    fail_action: escalate
  - name: its_period_is_the_usual
    type: command
    argv: [cut, "-d ", -f2, "/sys/fs/cgroup${checks.its_cgroup.stdout}/cpu.max"]
    expect: result.stdout == '100000'
    timeout_seconds: 5
    fail_action: escalate
  - name: quota_before
    type: command
    argv: [cut, "-d ", -f1, "/sys/fs/cgroup${checks.its_cgroup.stdout}/cpu.max"]
    expect: result.stdout.matches('^[0-9]{4,}$') && int(result.stdout) < params.quota_percent * 1000
    timeout_seconds: 5
    fail_action: escalate
    reason: In microseconds of each 100 ms. Without a quota something else makes it slow, and one that
      is as wide already is not lowered.
  - name: the_host_is_not_busy
    type: metric_check
    series: system.cpu_percent
    condition: value < 80.0
    fail_action: escalate

steps:
  - name: widen_the_quota
    type: command
    argv: [systemctl, set-property, --runtime, "${service.unit}", "CPUQuota=${params.quota_percent}%"]
    timeout_seconds: 20
    fail_action: rollback

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 1s
    hold: 2s
  - name: the_host_bears_it
    type: metric_check
    series: system.cpu_percent
    condition: value < 95.0

rollback:
  - name: the_quota_as_it_was
    type: command
    argv: [systemctl, set-property, --runtime, "${service.unit}", "CPUQuota=${int(checks.quota_before.stdout) / 1000}%"]
    undoes: widen_the_quota
    timeout_seconds: 20

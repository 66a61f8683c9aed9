metadata:
  name: raid_array_rebuild
  version: "2.0.0"
  summary: Add a healthy device to a degraded md array.
  description: >
    A Linux software RAID (md) array is degraded: a member was kicked out or is missing, mdadm reports
    DegradedArray or Fail, /proc/mdstat shows [U_]. Once a person agrees and the member's device is
    sound, or a spare is named, puts it into the array again and checks that the rebuild goes on.
  tags: [raid, mdadm, md, degraded, rebuild]
  impact: change
  idempotent: true
  services: [mdadm, raid]
  not_when:
    - two members of the array are missing
    - the member's device reports medium errors
  signature:
    series:
      - { metric: "node_md_disks*", direction: above }
      - { metric: "node_md_degraded*", direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "md/raid.*(disk failure|kicking|not enough|degraded|operational with [0-9]+ devices)"
      - "(DegradedArray|FailSpare|Fail) event .*md"
      - "array .*degraded"
  max_route: ask
  scope: host
  max_duration: 1h
  references:
    - https://man7.org/linux/man-pages/man8/mdadm.8.html
    - https://docs.kernel.org/admin-guide/md.html

parameters:
  array:
    type: text
    description: The device of the array.
    from: service.array
    pattern: "/dev/md[A-Za-z0-9_/-]+"
  member:
    type: text
    description: The device to add, either the former member or a spare.
    from: service.array_member
    pattern: "/dev/[A-Za-z0-9_/-]+"

diagnose:
  - name: array_is_degraded
    type: command
    argv: [cat, /proc/mdstat]
    expect: "result.stdout.matches('\\\\[U*_[U_]*\\\\]')"
  - name: is_not_rebuilding
    type: command
    argv: [cat, /proc/mdstat]
    expect: "!result.stdout.matches('recovery|resync')"
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: array_can_be_rebuilt
    type: command
    argv: [mdadm, --detail, "${params.array}"]
    expect: result.stdout.contains('degraded') && !result.stdout.matches('FAILED|recovering')
    fail_action: escalate
  - name: member_is_healthy
    type: command
    argv: [smartctl, -H, "${params.member}"]
    expect_exit: [0, 4]
    expect: result.stdout.contains('PASSED') || result.stdout.contains('OK')
    fail_action: escalate
    reason: A device that fails its SMART check must be replaced.

steps:
  - name: remove_member
    type: command
    argv: [mdadm, "${params.array}", --remove, "${params.member}"]
    expect_exit: [0, 1]
    timeout: 30s
    reason: A failed member must be removed before it can be added. For a spare, mdadm exits with 1.
  - name: add_member
    type: command
    argv: [mdadm, "${params.array}", --add, "${params.member}"]
    timeout: 1m
    fail_action: escalate

verification:
  - name: is_rebuilding_or_clean
    type: command
    argv: [mdadm, --detail, "${params.array}"]
    expect: "result.stdout.contains('recovering') || result.stdout.matches('State : (clean|active)\\\\s*\\n')"
    retries: 10
    retry_delay: 3s
    hold: 10s

no_rollback_reason: A rebuild overwrites the added device, and stopping it would leave the array degraded.

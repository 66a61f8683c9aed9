metadata:
  name: raid_array_rebuild
  version: "1.0.0"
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
    description: The array.
    from: service.array
    pattern: "/dev/md[A-Za-z0-9_/-]+"
  member:
    type: text
    description: The device that is put in again, or the spare.
    from: service.array_member
    pattern: "/dev/[A-Za-z0-9_/-]+"

diagnose:
  - name: an_array_is_degraded
    type: command
    argv: [cat, /proc/mdstat]
    expect: "result.stdout.matches('\\\\[U*_[U_]*\\\\]')"
  - name: it_is_not_rebuilding_yet
    type: command
    argv: [cat, /proc/mdstat]
    expect: "!result.stdout.matches('recovery|resync')"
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
    condition: "incident.severity in ['warning', 'critical']"
  - name: it_is_degraded_and_clean
    type: command
    argv: [mdadm, --detail, "${params.array}"]
    expect: result.stdout.contains('degraded') && !result.stdout.contains('FAILED') && !result.stdout.contains('recovering')
    fail_action: escalate
  - name: the_member_is_sound
    type: command
    argv: [smartctl, -H, "${params.member}"]
    expect_exit: [0, 4]
    expect: result.stdout.contains('PASSED') || result.stdout.contains('OK')
    fail_action: escalate
    reason: A device that predicts its failure is replaced, not put in again.

steps:
  - name: remove_the_failed_member
    type: command
    argv: [mdadm, "${params.array}", --remove, "${params.member}"]
    expect_exit: [0, 1]
    timeout: 30s
    reason: One that was kicked out has to be removed before it can come back; a spare is not in it.
  - name: put_it_in_again
    type: command
    argv: [mdadm, "${params.array}", --add, "${params.member}"]
    timeout: 1m
    fail_action: escalate

verification:
  - name: the_rebuild_goes_on_or_is_done
    type: command
    argv: [mdadm, --detail, "${params.array}"]
    expect: "result.stdout.contains('recovering') || result.stdout.matches('State : (clean|active)\\\\s*\\n')"
    retries: 10
    retry_delay: 3s
    hold: 10s

no_rollback_reason: A rebuild that has begun goes on; the member can be failed and removed again by hand.

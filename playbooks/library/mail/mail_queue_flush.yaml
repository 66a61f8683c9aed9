metadata:
  name: mail_queue_flush
  version: "1.1.0"
  description: >
    Mail piles up in Postfix's deferred queue although its cause has passed: the relay or the DNS
    was away for a while, "connect to relay: Connection timed out", "status=deferred", queue size
    alerts, and the next attempts are hours off. Checks that the relay can be reached again, has
    Postfix try the queue now, and watches that it drains. Nothing in the queue is deleted.
  tags: [mail, smtp, postfix, queue, deferred]
  impact: routine
  idempotent: true
  services: [postfix]
  aliases: [exim, sendmail]
  not_when:
    - spam or compromised account
    - relay rejects the sender
    - relay is still down
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: "postfix_showq_message_*", direction: above }
      - { metric: postfix_queue_size, direction: above }
      - { metric: disk.directory_files, direction: above }
    logs:
      - "status=deferred"
      - "connect to \\S+: (connection (timed out|refused)|no route to host)"
      - "host or domain name not found.*type=(MX|A|AAAA)"
      - "(mail|deferred) queue .*([0-9<*>]+|large|long)"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://www.postfix.org/postqueue.1.html
    - https://www.postfix.org/QSHAPE_README.html

parameters:
  relay_url:
    type: text
    description: The relay, or any server mail goes to, as curl takes it.
    from: service.relay_url
    default: none
    pattern: "none|smtp://[A-Za-z0-9_.:-]+"

diagnose:
  - name: there_is_a_postfix
    type: command
    argv: [find, /etc/postfix, -maxdepth, "0"]
    reason: Other queues hold mails as well.
  - name: postfix_runs
    type: command
    argv: [postfix, status]
    timeout: 3s
  - name: relay_answers
    type: command
    when: params.relay_url != 'none'
    argv: [curl, -s, -m, "3", --connect-timeout, "3", "${params.relay_url}"]
    expect_exit: [0, 8, 56]
    timeout: 3500ms
    reason: A server that greets is there, whatever it thinks of an empty visit.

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
  - name: it_runs
    type: command
    argv: [postfix, status]
    timeout_seconds: 10
    fail_action: escalate
  - name: relay_can_be_reached
    type: command
    when: params.relay_url != 'none'
    argv: [curl, -s, -m, "5", --connect-timeout, "5", "${params.relay_url}"]
    expect_exit: [0, 8, 56]
    timeout_seconds: 10
    fail_action: escalate
    reason: While the relay is away, another attempt only makes the queue older.
  - name: queue_before
    type: command
    argv: [postqueue, -j]
    timeout_seconds: 60
    expect: result.stdout.contains('deferred')
    reason: An empty queue needs nothing.

steps:
  - name: try_the_queue_now
    type: command
    argv: [postqueue, -f]
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: the_queue_drains
    type: command
    argv: [postqueue, -j]
    timeout_seconds: 60
    expect: size(result.stdout) < size(steps.queue_before.stdout) || size(result.stdout) == 0
    retries: 30
    retry_delay: 10s
  - name: it_still_runs
    type: command
    argv: [postfix, status]
    timeout_seconds: 10

no_rollback_reason: An attempt to deliver is what would have happened later anyway.

metadata:
  name: mail_queue_flush
  version: "2.0.0"
  summary: Make Postfix retry its deferred mail now.
  description: >
    Mail piles up in Postfix's deferred queue although its cause has passed: the relay or the DNS
    was away for a while, "connect to relay: Connection timed out", "status=deferred", queue size
    alerts, and the next attempts are hours off. Checks that the relay can be reached again, has
    Postfix try the queue now, and watches that it drains. Nothing in the queue is deleted.
  tags: [mail, smtp, postfix, queue, deferred]
  impact: routine
  idempotent: true
  proof: proven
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
    description: The relay, as `smtp://HOST:PORT`. It must accept connections.
    from: service.relay_url
    default: none
    pattern: "none|smtp://[A-Za-z0-9_.:-]+"

target: { peer_address: "${params.relay_url == 'none' ? '' : params.relay_url}" }

diagnose:
  - { name: postfix_is_installed, type: file, path: /etc/postfix/main.cf, expect: result.count > 0 }
  - { name: postfix_runs, type: command, argv: [postfix, status], timeout: 3s }
  - name: mail_is_deferred
    type: command
    measures: true
    argv: [postqueue, -j]
    expect: "result.stdout.matches('\"queue_name\": *\"deferred\"')"
    timeout: 3s
  - { name: relay_is_up, type: condition, when: params.relay_url != 'none', condition: "facts.peers.unavailable == []" }

pre_execution_checks:
  - { name: postfix_still_runs, type: command, argv: [postfix, status], fail_action: escalate }
  - name: relay_is_still_up
    type: condition
    when: params.relay_url != 'none'
    condition: facts.peers.unavailable == []
    fail_action: escalate
    reason: While the relay is down, another attempt only delays the next one.
  - { name: queue, type: command, argv: [postqueue, -j], timeout: 1m }
  - name: deferred
    type: value
    values:
      ids: checks.queue.stdout.captures(r'"queue_name":\s*"deferred",\s*"queue_id":\s*"(\w+)"')
    expect: result.ids != []
    reason: Of a long queue, the first messages serve as a sample.
  - { name: directory, type: command, argv: [postconf, -hx, queue_directory], fail_action: escalate }

steps:
  - { name: flush, type: command, argv: [postqueue, -f], timeout: 1m }

verification:
  # A flush moves every message to another queue, even if none can be delivered.
  - name: deferred_mail_leaves
    type: inspect
    source: files
    path: "${['/deferred', '/incoming', '/active'].map(queue, checks.directory.stdout.trim() + queue)}"
    depth: 3
    where: item.type == 'file' && item.name in checks.deferred.ids
    select: item.name
    expect: result.count < size(checks.deferred.ids)
    timeout: 1m
    retries: 30
    retry_delay: 10s
    hold: 3s
  - { use: check_passes, retry_delay: 5s }

no_rollback_reason: Postfix would have made the same attempts later.

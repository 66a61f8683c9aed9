metadata:
  name: rabbitmq_consumer_restart
  version: "1.3.0"
  description: >
    A RabbitMQ queue grows because nobody consumes it any more: messages pile up,
    rabbitmq_queue_consumers is 0, the worker that reads the queue crashed, was killed or lost
    its connection and did not come back; or it is deadlocked, stays connected with messages
    unacknowledged, and takes no more. Restarts the configured consumer by its unit or command
    and checks that the queue is consumed again. Messages are neither purged nor moved.
  tags: [rabbitmq, queue, consumer, worker, backlog]
  impact: routine
  idempotent: true
  services: [rabbitmq]
  not_when:
    - consumers are working on a batch
    - memory resource limit alarm
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: rabbitmq_queue_consumers, direction: below }
      - { metric: rabbitmq_queue_messages*, direction: above }
      - { metric: rabbitmq_queue_messages_ready, direction: above }
    logs:
      - "(^|[^a-z0-9.,])(no|0) consumers?\\b"
      - "queue .* has no consumer"
      - "without (a )?consumer"
      - "rabbitmq.*queue.*nobody consumes"
      - "[0-9<*>]+ unack(ed|nowledged)"
  max_route: execute
  scope: service
  max_duration: 55m
  proof: proven
  references:
    - https://www.rabbitmq.com/docs/consumers
    - https://www.rabbitmq.com/docs/man/rabbitmqctl.8#list_queues

parameters:
  vhost:
    type: text
    description: The virtual host.
    from: service.vhost
    default: "/"
    pattern: "[A-Za-z0-9/._-]+"
  queue:
    type: text
    description: The queue that the consumer reads.
    from: service.queue
    pattern: "[A-Za-z0-9._:-]+"
  longest_wait:
    type: duration
    description: How long a consumer may wait for something else, a query or another service, while it
      works on a message. One that takes none and does nothing for that long is stuck.
    default: 5m
    min: 10
    max: 1800

diagnose:
  - name: nobody_takes_from_the_queue
    type: command
    argv:
      - rabbitmqctl
      - -q
      - eval
      - >-
        D = fun(S) when is_list(S) -> proplists:get_value(next_deliver_seq_id, S); (_) -> none end,
        case rabbit_amqqueue:lookup(rabbit_misc:r(<<"${params.vhost}">>, queue,
        <<"${params.queue}">>)) of {ok, Q} -> L = fun() -> [{_, R}, {_, C}, {_, S}] =
        rabbit_amqqueue:info(Q, [messages_ready, consumers, backing_queue_status]), {R, C, D(S)}
        end, {_, _, A} = L(), timer:sleep(500), {R, C, B} = L(), if R == 0 -> {empty, C, B}; C == 0
        -> {unread, C, B}; A == B, is_integer(B) -> {still, C, B}; true -> {read, C, B} end; _ ->
        missing end.
    expect: "result.stdout.matches('^.(unread|still)')"
    timeout: 7s
    reason: It has messages and no consumer, or one that is handed none.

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
  - name: there_is_a_way_to_restart_it
    type: condition
    condition: has(service.consumer_unit) || has(service.consumer_restart_command)
    fail_action: escalate
    reason: Configure `consumer_unit` or `consumer_restart_command` of this service.
  - name: nobody_takes_from_the_queue_now
    type: command
    argv:
      - rabbitmqctl
      - -q
      - eval
      - >-
        D = fun(S) when is_list(S) -> proplists:get_value(next_deliver_seq_id, S); (_) -> none end,
        case rabbit_amqqueue:lookup(rabbit_misc:r(<<"${params.vhost}">>, queue,
        <<"${params.queue}">>)) of {ok, Q} -> L = fun() -> [{_, R}, {_, C}, {_, S}] =
        rabbit_amqqueue:info(Q, [messages_ready, consumers, backing_queue_status]), {R, C, D(S)}
        end, {_, _, A} = L(), timer:sleep(500), {R, C, B} = L(), if R == 0 -> {empty, C, B}; C == 0
        -> {unread, C, B}; A == B, is_integer(B) -> {still, C, B}; true -> {read, C, B} end; _ ->
        missing end.
    expect: "result.stdout.matches('^.(unread|still|empty,0)')"
    timeout_seconds: 30
    reason: A queue that is read is only deep; its consumers need time, or more of them.
  - name: its_work_can_be_seen
    type: condition
    condition: has(service.consumer_unit) || !checks.nobody_takes_from_the_queue_now.stdout.contains('still')
    fail_action: escalate
    reason: It is connected, and may be at work on a long job. Configure `consumer_unit` of this service.
  - name: its_process
    type: systemd_unit
    when: has(service.consumer_unit) && checks.nobody_takes_from_the_queue_now.stdout.contains('still')
    unit: ${service.consumer_unit}
    expect: result.active_state == 'active'
    timeout_seconds: 10
  - name: its_work_before
    type: command
    when: has(service.consumer_unit) && checks.nobody_takes_from_the_queue_now.stdout.contains('still')
    argv: [ps, -o, "pid=,cputimes=", --pid, "${checks.its_process.main_pid}", --ppid, "${checks.its_process.main_pid}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: watch_it
    type: command
    when: checks.nobody_takes_from_the_queue_now.stdout.contains('still')
    argv: [sleep, "${params.longest_wait}"]
    timeout: 31m
    reason: One that is at work comes back for the next message.
  - name: it_still_takes_nothing
    type: command
    when: checks.nobody_takes_from_the_queue_now.stdout.contains('still')
    argv:
      - rabbitmqctl
      - -q
      - eval
      - >-
        D = fun(S) when is_list(S) -> proplists:get_value(next_deliver_seq_id, S); (_) -> none end,
        case rabbit_amqqueue:lookup(rabbit_misc:r(<<"${params.vhost}">>, queue,
        <<"${params.queue}">>)) of {ok, Q} -> L = fun() -> [{_, R}, {_, C}, {_, S}] =
        rabbit_amqqueue:info(Q, [messages_ready, consumers, backing_queue_status]), {R, C, D(S)}
        end, {_, _, A} = L(), timer:sleep(500), {R, C, B} = L(), if R == 0 -> {empty, C, B}; C == 0
        -> {unread, C, B}; A == B, is_integer(B) -> {still, C, B}; true -> {read, C, B} end; _ ->
        missing end.
    expect: result.stdout == checks.nobody_takes_from_the_queue_now.stdout || result.stdout.contains('unread')
    timeout_seconds: 30
    reason: It took a message meanwhile, so it is slow and not stuck.
  - name: it_did_no_work
    type: command
    when: has(service.consumer_unit) && checks.nobody_takes_from_the_queue_now.stdout.contains('still')
    argv: [ps, -o, "pid=,cputimes=", --pid, "${checks.its_process.main_pid}", --ppid, "${checks.its_process.main_pid}"]
    expect: result.stdout == checks.its_work_before.stdout
    timeout_seconds: 10
    fail_action: escalate
    reason: What computes is at work on a long job, and would have to begin it anew.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.consumer_unit)
    unit: ${service.consumer_unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_the_consumer
    type: systemd_unit
    when: has(service.consumer_unit)
    unit: ${service.consumer_unit}
    operation: restart
    expect_state: active
    timeout: 100s
    fail_action: escalate
  - name: restart_the_consumer_by_command
    type: command
    when: "!has(service.consumer_unit)"
    argv: ["${service.consumer_restart_command}"]
    timeout: 100s
    fail_action: escalate

verification:
  - name: the_queue_is_consumed
    type: command
    argv:
      - rabbitmqctl
      - -q
      - eval
      - >-
        D = fun(S) when is_list(S) -> proplists:get_value(next_deliver_seq_id, S); (_) -> none end,
        case rabbit_amqqueue:lookup(rabbit_misc:r(<<"${params.vhost}">>, queue,
        <<"${params.queue}">>)) of {ok, Q} -> L = fun() -> [{_, R}, {_, C}, {_, S}] =
        rabbit_amqqueue:info(Q, [messages_ready, consumers, backing_queue_status]), {R, C, D(S)}
        end, {_, _, A} = L(), timer:sleep(500), {R, C, B} = L(), if R == 0 -> {empty, C, B}; C == 0
        -> {unread, C, B}; A == B, is_integer(B) -> {still, C, B}; true -> {read, C, B} end; _ ->
        missing end.
    expect: "result.stdout.matches('^.(read|still|empty),[1-9]') && result.stdout != checks.nobody_takes_from_the_queue_now.stdout"
    timeout_seconds: 30
    retries: 15
    retry_delay: 2s
    hold: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.consumer_unit)
    unit: ${service.consumer_unit}
    expect_state: active
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    timeout_seconds: 2
    retries: 60
    retry_delay: 5s
    fail_action: escalate

no_rollback_reason: A consumer that was gone has nothing to go back to.

metadata:
  name: rabbitmq_queue_backlog
  version: "1.0.2"
  description: >
    A RabbitMQ queue is deep although its consumers are working: a batch was just published, a
    nightly import or campaign fills the queue, messages ready rise and are read one by one.
    Nothing is broken and nothing may be purged; a person may watch it or add consumers if it
    does not shrink.
  tags: [rabbitmq, queue, backlog, batch]
  impact: change
  idempotent: true
  services: [rabbitmq]
  not_when:
    - has no consumer
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: rabbitmq_queue_messages, direction: above }
      - { metric: rabbitmq_queue_messages_ready, direction: above }
    logs:
      - "queue .*(deep|length|depth|backlog|messages)"
      - "[0-9<*>]+ messages (ready|waiting)"
  max_route: escalate
  references:
    - https://www.rabbitmq.com/docs/queues

parameters:
  vhost:
    type: text
    description: The virtual host.
    from: service.vhost
    default: "/"
    pattern: "[A-Za-z0-9/._-]+"

diagnose:
  - name: every_deep_queue_is_read
    type: command
    argv:
      - rabbitmqctl
      - -q
      - eval
      - >-
        D = fun(S) when is_list(S) -> proplists:get_value(next_deliver_seq_id, S); (_) -> none end,
        L = fun() -> [{N, C, D(S)} || [{_, N}, {_, R}, {_, C}, {_, S}] <-
        rabbit_amqqueue:info_all(<<"${params.vhost}">>, [name, messages_ready, consumers,
        backing_queue_status]), R > 0] end, A = L(), timer:sleep(500), B = L(), case {B, [N || {N,
        C, I} = Q <- B, C == 0 orelse (is_integer(I) andalso lists:member(Q, A))]} of {[], _} ->
        empty; {_, []} -> read; _ -> still end.
    expect: "result.stdout.contains('empty') ? result.inconclusive : result.stdout.contains('read')"
    timeout: 7s

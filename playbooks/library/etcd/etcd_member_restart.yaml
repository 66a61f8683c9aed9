metadata:
  name: etcd_member_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Restart an etcd member that is down, and wait until it commits proposals.
  description: >
    An etcd member is down or unhealthy: its process was killed or crashed, connection refused
    on port 2379, "endpoint is unhealthy: failed to commit proposal", health is false while the
    other members have a leader. Starts this member again by its unit or command and waits until
    it is healthy and takes part in proposals. The membership and its data directory are left as
    they are.
  tags: [etcd, member, restart, down]
  proof: proven
  services: [etcd]
  not_when:
    - no space alarm
    - majority of members is down
    - member was taken out of the cluster
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: etcd_server_has_leader, direction: below }
      - { metric: etcd_up, direction: below }
    events:
      - { kind: health_check_failed, service: "*etcd*",
          cause: [refused, timeout, process_gone, process_zombie, process_stopped] }
      - { kind: unit_failed, unit: "*etcd*", result: [signal, exit-code, core-dump] }
    logs:
      - "is unhealthy: failed to commit proposal"
      - "dial tcp .*:2379: .*connection refused"
  max_duration: 5m
  references:
    - https://etcd.io/docs/latest/op-guide/maintenance/
    - https://etcd.io/docs/latest/op-guide/failures/

parameters:
  endpoint:
    type: text
    description: This member's own client endpoint.
    from: service.endpoint
    default: http://127.0.0.1:2379
    pattern: "https?://[A-Za-z0-9.:_-]+"
  options:
    type: text_list
    description: Further options of etcdctl, such as `--cacert`, `--cert` and `--key` for TLS.
    from: service.etcdctl_options
    default: []

target: { connect: "${['--endpoints=' + params.endpoint] + params.options}" }

pre_execution_checks:
  - use: service_is_product
    with: { names: etcd }
  - name: member_is_unhealthy
    type: command
    argv: [etcdctl, "${target.connect}", endpoint, health]
    env: { ETCDCTL_API: "3" }
    expect_exit: 1
    reason: Restarting a healthy member could cost the cluster its quorum.

verification:
  - name: member_is_healthy
    type: command
    argv: [etcdctl, "${target.connect}", endpoint, health]
    env: { ETCDCTL_API: "3" }
    retries: 30
    retry_delay: 2s
    hold: 6s

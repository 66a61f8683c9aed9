metadata:
  name: memcached_connection_limit
  version: "2.0.0"
  alias_of: nats_connection_limit
  summary: Close memcached's client connections when a leak has exhausted its connection limit.
  description: >
    memcached has no connection left: curr_connections has reached max_connections, "ERROR Too many
    open connections", rejected_connections and listen_disabled_num rise, accepting_conns is 0, and
    new clients are refused because others leak theirs. Closes the server's connections in the
    kernel, so that living clients connect anew and the cache keeps what it holds; restarts
    memcached only where that is not possible.
  tags: [memcached, cache, connections, leak]
  impact: change
  idempotent: true
  services: [memcached]
  not_when:
    - the process has crashed
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_open_files_percent, direction: above }
      - { metric: memcached_current_connections, direction: above }
      - { metric: memcached_connections_rejected_total, direction: above }
      - { metric: memcached_connections_listener_disabled_total, direction: above }
    events:
      - { kind: unit_open_files_exhausted }
    logs:
      - "too many open connections"
      - "(curr_connections|rejected_connections|listen_disabled)"
      - "memcached.*(max(imum)? connections|connection limit)"
  max_route: execute
  scope: service
  max_duration: 3m
  proof: proven
  references:
    - https://docs.memcached.org/serverguide/performance/
    - https://man7.org/linux/man-pages/man8/ss.8.html

parameters:
  port: { from: service.port, default: 11211 }
  product: { default: memcached }
  scheme: { default: gopher }
  request: { default: "_stats%0d%0aquit" }
  refusal: { default: Too many open connections|accepting_conns 0 }
  greeting: { default: accepting_conns 1 }

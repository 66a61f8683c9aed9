metadata:
  name: swap_relief
  version: "2.0.0"
  summary: Move swapped pages back into memory by turning swap off and on.
  description: >
    Swap is full of pages from a memory peak that is over: swap usage stays high while there is
    plenty of free memory again, and requests are slow because their pages come back from disk one
    by one. Moves the swapped pages back into memory by turning swap off and on.
  tags: [memory, swap]
  impact: change
  idempotent: true
  services: []
  not_when:
    - memory is still short
  signature:
    series:
      - { metric: system.swap_percent, direction: above }
      - { metric: system.psi_io_*, direction: above }
    logs:
      - "swap (space|usage).*(high|full|exhausted)"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 30m
  references:
    - https://man7.org/linux/man-pages/man8/swapon.8.html

parameters:
  protected:
    type: text
    description: A regular expression for units, besides `large_by_design`, whose swapped pages are not a leak.
    default: "^$"
  large_by_design:
    type: text_list
    description: Prefixes of the names of units that are meant to hold much memory.
    default: [postgres, pgb, pgpool, mysql, mariadb, percona, mongo, redis, valkey, keydb, memcached, elastic,
      opensearch, solr, cassandra, scylla, clickhouse, influx, prometheus, victoria, varnish, squid, etcd, consul,
      vault, kafka, zookeeper, rabbitmq, nats, ceph, minio, libvirt, qemu, kvm, containerd, docker, podman, kube, crio,
      k3s, slurm, jupyter, rstudio, rserver, code-server, vnc, xrdp, x2go, neo4j, couch, mssql, oracle, hale, ssh,
      systemd-, dbus, user@, getty, display-manager, gdm, cron]

diagnose:
  - name: swap_is_half_full
    type: metric_check
    series: system.swap_percent
    condition: value > 50.0
  - name: memory_has_room
    type: metric_check
    series: system.memory_percent
    condition: value < 50.0
  - name: no_leaking_service_holds_the_swap
    type: inspect
    source: lines
    path: ["/sys/fs/cgroup/*.slice/*/memory.swap.current"]
    sort: -int(item.text)
    select: >-
      {'bytes': int(item.text), 'leaks': [item.path.dirname().basename()].all(u, u.endsWith('.service')
      && !u.matches(params.protected) && !params.large_by_design.exists(p, u.lowerAscii().startsWith(p)))}
    expect: >-
      result.count > 0 && result.items[0].leaks && result.items[0].bytes * 2 > sum(result.items.map(i, i.bytes))
      ? null : true
    timeout: 3500ms
    reason: A service that leaks would keep growing, so it should be restarted instead.

pre_execution_checks:
  - use: severity_warrants_action
  - name: memory_still_has_room
    type: metric_check
    series: system.memory_percent
    condition: value < 50.0
    max_age: 2m
    fail_action: escalate
    reason: The swapped pages must fit into memory, or the OOM killer would end a process.
  - name: configured
    type: command
    argv: [findmnt, --fstab, --evaluate, --noheadings, --types=swap, --options=nonoauto, --output=SOURCE]
    fail_action: escalate
  - { name: devices, type: command, argv: [realpath, --, "${checks.configured.stdout.lines()}"], fail_action: escalate }
  - name: all_swap_is_in_fstab
    type: command
    argv: [swapon, --show=NAME, --noheadings]
    expect: result.stdout.words().all(name, name in checks.devices.stdout.lines())
    fail_action: escalate
    reason: Other swap space, such as zram, would not be turned on again.

steps:
  - name: disable_swap
    type: command
    argv: [swapoff, --all]
    timeout: 20m
    fail_action: rollback
  - name: enable_swap
    type: command
    argv: [swapon, --all]
    timeout: 60s
    fail_action: rollback

verification:
  - name: swap_is_on
    type: command
    argv: [swapon, --show=NAME, --noheadings]
    expect: result.stdout != ''
    timeout: 10s
    hold: 2s
  - name: memory_is_sufficient
    type: metric_check
    series: system.memory_percent
    condition: value < 90.0
    max_age: 2m

rollback:
  - name: restore_swap
    type: command
    argv: [swapon, --all]
    undoes: disable_swap
    timeout: 60s

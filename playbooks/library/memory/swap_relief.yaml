metadata:
  name: swap_relief
  version: "1.1.2"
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
    description: A regular expression over units whose swapped pages are wanted back, since their memory was given to them.
    default: >-
      (?i)^(postgres|pgb|pgpool|mysql|mariadb|percona|mongo|redis|valkey|keydb|memcached|elastic|opensearch|solr|cassandra|scylla|clickhouse|influx|prometheus|victoria|varnish|squid|etcd|consul|vault|kafka|zookeeper|rabbitmq|nats|ceph|minio|libvirt|qemu|kvm|containerd|docker|podman|kube|crio|k3s|slurm|jupyter|rstudio|rserver|code-server|vnc|xrdp|x2go|neo4j|couch|mssql|oracle|hale|ssh|systemd-|dbus|user@|getty|display-manager|gdm|cron)

diagnose:
  - name: swap_is_well_used
    type: metric_check
    series: system.swap_percent
    condition: value > 50.0
  - name: memory_has_room_for_it
    type: metric_check
    series: system.memory_percent
    condition: value < 50.0
  - name: no_service_that_leaks_holds_most_of_it
    type: command
    argv:
      - find
      - /proc
      - -mindepth
      - "2"
      - -maxdepth
      - "2"
      - -path
      - "/proc/[0-9]*/status"
      - -exec
      - awk
      - >-
        BEGIN { for (i = 1; i < ARGC; i++) { swap = 0; while ((getline line < ARGV[i]) > 0) if (line ~ /^VmSwap:/) {
        split(line, f, " "); swap = f[2] } close(ARGV[i]); if (!swap) continue; all += swap; unit = "-"; group = ARGV[i];
        sub(/status$/, "cgroup", group); while ((getline line < group) > 0) if (match(line, /[^\/]+[.]service/))
        unit = substr(line, RSTART, RLENGTH); close(group); held[unit] += swap }
        for (unit in held) if (held[unit] * 2 > all) print unit }
      - "{}"
      - +
    expect_exit: [0, 1]
    expect: "!result.stdout.trim().matches('^[A-Za-z0-9_.@:-]+[.]service$') || result.stdout.matches(params.protected) ? true : null"
    timeout: 3500ms
    reason: Once it is back in memory it would only grow on; it is restarted instead.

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
  - name: memory_is_free
    type: metric_check
    series: system.memory_percent
    condition: value < 50.0
    max_age: 2m
    fail_action: escalate
    reason: What is swapped out has to fit; else the OOM killer would choose.

steps:
  - name: swap_off
    type: command
    argv: [swapoff, --all]
    timeout: 20m
    fail_action: rollback
  - name: swap_on
    type: command
    argv: [swapon, --all]
    timeout_seconds: 60
    fail_action: rollback

verification:
  - name: swap_is_back
    type: command
    argv: [swapon, --show=NAME, --noheadings]
    expect: result.stdout != ''
    timeout_seconds: 10
    hold: 2s
  - name: memory_still_suffices
    type: metric_check
    series: system.memory_percent
    condition: value < 90.0
    max_age: 2m

rollback:
  - name: swap_on_again
    type: command
    argv: [swapon, --all]
    undoes: swap_off
    timeout_seconds: 60

metadata:
  name: disk_precious_data
  version: "1.2.0"
  description: >
    A disk fills up with data that must not be deleted: database files, tables and indexes,
    uploads, mail, backups, images or customer files grow on a data volume, and nothing on it is a
    log, a cache or a temporary file. The volume has to be extended or the data moved by a person.
  tags: [disk, capacity, data, volume]
  impact: change
  idempotent: true
  services: []
  not_when:
    - logs, temporary files, core dumps or caches fill the disk
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "could not extend file .*no space left on device"
      - "the table .* is full"
      - "B under /(\\S+/)?(data|pgdata|uploads|media|images|backups?|repo|repositories|vmail|mail|home)$"
      - "B under /\\S*/(pgdata|mysql|postgresql|mongodb|vmail|uploads)/"
  max_route: escalate

parameters:
  directory:
    type: text
    description: What holds the most of the disk.
    from: >-
      incident.top_consumers.filter(c, c.name.startsWith('/') &&
      !incident.top_consumers.exists(d, d.name.startsWith('/') && d.amount > c.amount))[0].name
    default: /var/lib
    pattern: "/[A-Za-z0-9_.@ /-]*"
  largest:
    type: text
    description: How many bytes the largest directory holds.
    from: >-
      string(int(incident.top_consumers.filter(c, c.name.startsWith('/') &&
      !incident.top_consumers.exists(d, d.name.startsWith('/') && d.amount > c.amount))[0].amount))
    default: "0"
    pattern: "[0-9]+"

diagnose:
  - name: its_name_does_not_say_that_it_may_go
    type: condition
    condition: >-
      !incident.top_consumers.filter(c, c.name.startsWith('/') &&
      !incident.top_consumers.exists(d, d.name.startsWith('/') && d.amount > c.amount))[0].name
      .matches('(^/boot|/(logs?|tmp|temp|scratch|[.]?cache|_cacache|archives|sess|sessions?|coredumps?|cores|crash|journal|spool))(/|$)')
  - name: little_of_it_is_a_log_or_leftover
    type: file
    path: ${params.directory}/**/{*.log,*.log.*,*.tmp,core.*,*.deb,psm_*,torch_*,nccl-*,vader_segment.*,sm_segment.*}
    expect: double(result.size_bytes) * 4.0 < double(params.largest)
    timeout: 3500ms
  - name: no_deleted_file_takes_more
    type: command
    argv: [find, -L, /proc, -mindepth, "1", -maxdepth, "3", "!", -path, "/proc/[0-9]*", -prune, -o, -path, "/proc/[0-9]*/*", "!", -path, "/proc/[0-9]*/fd*", -prune, -o,
      -type, f, -links, "0", -size, "+${params.largest}c", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout: 3500ms
    reason: Where a process holds a file open that somebody deleted, and it is larger than all that can be found in one
      place, no data needs the room.

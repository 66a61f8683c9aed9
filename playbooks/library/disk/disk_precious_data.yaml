metadata:
  name: disk_precious_data
  version: "2.0.0"
  summary: Escalate a disk that is filling up with data that must be kept.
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
    description: The largest directory on the disk.
    from: >-
      incident.top_consumers.filter(c, c.name.startsWith('/') &&
      !incident.top_consumers.exists(d, d.name.startsWith('/') && d.amount > c.amount))[0].name
    default: /var/lib
    pattern: "/[A-Za-z0-9_.@ /-]*"
  largest:
    type: text
    description: The size of that directory in bytes.
    from: >-
      string(int(incident.top_consumers.filter(c, c.name.startsWith('/') &&
      !incident.top_consumers.exists(d, d.name.startsWith('/') && d.amount > c.amount))[0].amount))
    default: "0"
    pattern: "[0-9]+"

diagnose:
  - name: name_does_not_suggest_disposable_files
    type: condition
    when: params.largest != '0'
    condition: >-
      !params.directory.matches('(^/boot|/(logs?|tmp|temp|scratch|[.]?cache|_cacache|archives|sess|sessions?|'
      + 'coredumps?|cores|crash|journal|spool))(/|$)')
  - name: few_logs_or_temporary_files
    type: file
    path: ${params.directory}/**/{*.log,*.log.*,*.tmp,core.*,*.deb,psm_*,torch_*,nccl-*,vader_segment.*,sm_segment.*}
    expect: double(result.size_bytes) * 4.0 < double(params.largest)
    timeout: 3500ms
  - name: no_deleted_file_is_larger
    type: command
    argv: [find, -L, /proc, -mindepth, "1", -maxdepth, "3", "!", -path, "/proc/[0-9]*", -prune,
      -o, -path, "/proc/[0-9]*/*", "!", -path, "/proc/[0-9]*/fd*", -prune, -o,
      -type, f, -links, "0", -size, "+${params.largest}c", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout: 3500ms
    reason: A larger deleted file that is still open would explain the usage better.

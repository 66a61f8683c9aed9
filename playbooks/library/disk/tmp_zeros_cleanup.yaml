metadata:
  name: tmp_zeros_cleanup
  version: "2.0.0"
  summary: Delete large temporary files that hold only zeros and are not in use.
  description: >
    One large file of zeros fills /tmp, /var/tmp or a scratch directory: somebody measured a disk with
    `dd if=/dev/zero` or reserved room with fallocate and left speedtest.img, a test file, dummy, fill or
    bigfile behind; disk usage of that mount is high, free bytes are low, and programs fail with "No space
    left on device". Deletes large temporary files that hold zeros alone and that nobody has open, however
    young they are.
  tags: [disk, tmp, cleanup]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is full of logs, database files or backups
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device.*(/tmp|/var/tmp|scratch)"
      - "(/tmp|/var/tmp).*no space left on device"
      - "B under (/\\S+)?/(tmp|temp|scratch)(/|$)"
      - "B under /var/log$"
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://man7.org/linux/man-pages/man1/fallocate.1.html

parameters:
  directory:
    type: text
    description: The temporary directory. By default, the service's, or else the largest one on the disk.
    from: >-
      has(service.tmp_dir) ? service.tmp_dir :
      incident.top_consumers.filter(c, c.name.matches('/(tmp|temp|scratch)(/|$)|^/var/log$'))[0].name
    default: /tmp
    pattern: "/var/log|/[A-Za-z0-9_.@/-]*(tmp|temp|scratch)[A-Za-z0-9_.@/-]*"
  filled_bytes:
    type: number
    description: The size of the largest consumer on the disk.
    from: incident.top_consumers[0].amount
    default: 1000000000000000
    min: 0

target: { path: "${params.directory}" }

diagnose:
  - name: files_of_zeros_take_the_space
    type: inspect
    source: files
    path: ${params.directory}
    depth: 2
    # Older files are left to tmp_cleanup.
    skip: item.type == 'file' && (item.size_bytes <= 67108864 || item.age_seconds > 3600)
    where: item.type == 'file' && item.links == 1 && item.text.matches('^\\x00+$')
    select: item.size_bytes
    expect: result.count > 0 && double(sum(result.items)) * 2.0 > double(params.filled_bytes)
    timeout: 3500ms
  - { name: is_on_affected_disk, type: condition, when: has(incident.labels.mount), condition: facts.disk.is_affected }

pre_execution_checks:
  - use: severity_warrants_action
  - name: no_image_is_being_created
    type: process
    match: { cmdline: "^([^ ]*/)?(fallocate|dd|truncate|mkfs[.a-z0-9]*|mkswap|qemu-img|losetup|virt-install|fio)( |$)" }
    expect: result.count == 0
    fail_action: wait
    max_wait: 60s
    reason: A new disk image or swap file starts out as zeros.
  - use: temporary_files_are_disposable
    with: { directory: "${params.directory}", min_bytes: 67108864, min_age_seconds: 0 }
  - name: large_files
    type: inspect
    source: files
    path: ${params.directory}
    depth: 2
    where: item.type == 'file' && item.links == 1 && item.size_bytes > 67108864
    select: item.path
    limit: 100
    fail_action: escalate
  - use: unused_files_of_zeros
    with: { paths: "${checks.large_files.items}" }
  - name: a_file_holds_only_zeros
    type: condition
    condition: size(checks.zeros.paths) > 0
    fail_action: escalate
    reason: Recordings and disk images can also begin with zeros.

steps:
  - { name: delete, type: file, operation: delete, path: "${checks.zeros.paths}", timeout: 3m }
  - use: resume_blocked_writers

verification:
  - use: disk_has_room
  - use: blocked_writers_resumed

no_rollback_reason: The files held no data, and recreating them would fill the disk again.

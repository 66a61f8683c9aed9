metadata:
  name: tmp_zeros_cleanup
  version: "1.4.0"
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
    description: The directory of temporary files. Of a host's disk it is where the most of them lie.
    from: "has(service.tmp_dir) ? service.tmp_dir : incident.top_consumers.filter(c, c.name.matches('/(tmp|temp|scratch)(/|$)|^/var/log$'))[0].name"
    default: /tmp
    pattern: "/var/log|/[A-Za-z0-9_.@/-]*(tmp|temp|scratch)[A-Za-z0-9_.@/-]*"
  filled_bytes:
    type: number
    description: How much the largest is that lies on the disk.
    from: incident.top_consumers[0].amount
    default: 1000000000000000
    min: 0

diagnose:
  # Each x is a sixteenth of it. What nobody has touched for an hour is left to tmp_cleanup, which goes by when a
  # file was read last: to look into one here would make it young.
  - name: large_ones_begin_with_zeros
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "2", -type, f, -links, "1", -size, "+64M",
      "(", -mmin, "-60", -o, -amin, "-60", ")", -exec, cmp, -s, "--bytes=16777216", "{}", /dev/zero, ";",
      "(", -size, "+${int(double(params.filled_bytes) / 2.0)}c", -printf, xxxxxxxx,
      -o, -size, "+${int(double(params.filled_bytes) / 4.0)}c", -printf, xxxx,
      -o, -size, "+${int(double(params.filled_bytes) / 8.0)}c", -printf, xx,
      -o, -size, "+${int(double(params.filled_bytes) / 16.0)}c", -printf, x, ")"]
    expect: size(result.stdout) >= 8
    timeout: 3500ms
    reason: They are at least half as much as the largest that lies on the disk.
  - name: they_lie_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", "${params.directory}"]
    expect: result.stdout == incident.labels.mount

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
  - name: no_disk_is_being_made_of_it
    type: process
    match: { cmdline: "^([^ ]*/)?(fallocate|dd|truncate|mkfs[.a-z0-9]*|mkswap|qemu-img|losetup|virt-install|fio)( |$)" }
    operation: count
    expect: result.count == 0
    fail_action: wait
    max_wait_seconds: 60
    reason: Whoever makes a disk or a swap file begins with zeros.
  - name: none_is_named_to_be_kept
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -regextype, posix-extended, -iregex,
      ".*/(([^/]*[^a-z])?(do.?not|don.?t|never)[^a-z]?(delete|remove|clean|touch)[^/]*|keep([^a-z][^/]*)?|[^/]*legal.?hold[^/]*)(/.*)?", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Its name says that it is still needed.
  - name: no_note_says_to_keep_them
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, "-16", "(", "(", -iname, "*readme*", -o, -iname, "*note*", -o, -iname, "*hold*", -o, -iname, "*.txt", -o, -iname, "*.md", ")",
      -exec, grep, -qiE, "(do|must|should|shall|may|please) not (be )?(delete|remove|clean|touch)|not to be (deleted|removed)|(don.?t|never) (delete|remove|clean|touch)|only copy|no (other )?(copy|backup)|(to|must|has to|have to) be (kept|preserved)|keep (this|these|them|until)|legal hold|evidence|forensic", "{}", ";",
      ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Somebody left a note that these files are still needed.
  - name: who_has_a_home_here
    type: command
    argv: [find, /home, -mindepth, "1", -maxdepth, "1", -type, d, -regextype, posix-extended, -regex, "/home/[a-z][a-z0-9_-]+", -printf, "%f|"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: escalate
  - name: they_are_nobodys_work
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "2", -type, f, -size, "+64M", -regextype, posix-extended,
      "!", -iregex, ".*(/var/log|tmp|temp|scratch|cache)[^/]*/(.*[/_.-])?(fill(er)?|junk|dummy|garbage|chaos|leftovers?|ballast|disk.?full|uploads?)([/_.0-9-].*)?", "(",
      -iregex, ".*(/var/log|tmp|temp|scratch|cache)[^/]*/(.*/)?[^/]*(forensic|evidence|investigat|litigation|[^l]legal|incident|subpoena|lawsuit|thesis|dissertation|research|experiment|simulat|analys|manuscript|results?/|dataset|precious|important|backup|restor|recover|rescue|archive).*", -o,
      -regex, ".*(/var/log|tmp|temp|scratch|cache)[^/]*/(.*/)?(${checks.?who_has_a_home_here.?stdout.orValue('')})/.*", -o,
      -iregex, "${params.directory}/.*[.](sql|bak|rdb|pgdump|qcow2|vmdk|csv|tsv|xlsx?|ods|docx?|odt|pst|mbox|eml|parquet|sqlite3?|mdb|accdb|dbf|pdf|jpe?g|tiff?|heic|mov|mkv|mp4|wav|flac|np[yz]|h5|hdf5|ipynb|ckpt|safetensors)([.](gz|xz|zst|bz2|lz4|gpg|age|zip))?", ")",
      -exec, cmp, -s, "--bytes=16777216", "{}", /dev/zero, ";", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Who measures a disk doesn't call the file so. It may be a result that is all zeros so far, or room for what
      is still to come.
  - name: one_is_zeros_to_its_end
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "2", -type, f, -links, "1", -size, "+64M",
      -exec, cmp, -s, "--bytes=67108864", "{}", /dev/zero, ";", "!", -exec, env, LC_ALL=C, grep, -q, -z, ., "{}", ";", -exec, fuser, -V, ";", -print, -quit]
    expect: result.stdout != ''
    timeout: 2m
    fail_action: escalate
    reason: Recordings and images of disks begin with zeros as well; and without fuser nobody knows
      who has one open.
  - name: nobody_has_one_open
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "2", -type, f, -links, "1", -size, "+64M",
      -exec, cmp, -s, "--bytes=67108864", "{}", /dev/zero, ";", -exec, fuser, -s, "{}", ";", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 30
    fail_action: wait
    max_wait_seconds: 60
    reason: Room that a program has reserved for itself is in use.

steps:
  - name: delete_what_holds_zeros_alone
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "2", -type, f, -links, "1", -size, "+64M",
      -exec, cmp, -s, "--bytes=67108864", "{}", /dev/zero, ";", "!", -exec, env, LC_ALL=C, grep, -q, -z, ., "{}", ";",
      "!", -exec, fuser, -s, "{}", ";", -print, -delete]
    timeout: 5m
    fail_action: escalate
    reason: Each is read to its end before it goes.
  # RabbitMQ turns its publishers away while the disk is short, and looks at it only every few seconds.
  - name: whether_an_erlang_node_runs
    type: process
    operation: count
    match: { name: beam.smp }
    fail_action: warn
  - name: alarms_of_rabbitmq
    type: command
    when: steps.?whether_an_erlang_node_runs.?count.orValue(0) > 0
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    timeout_seconds: 20
    fail_action: warn
    reason: It may be another Erlang program, or in a container; then nothing more is asked of it.
  # Redis refuses writes until a snapshot has succeeded, and may not try another for an hour.
  - name: have_redis_save_again
    type: command
    when: "incident.events.exists(e, e.message.matches('rdb_last_bgsave_status:err|Background saving error'))"
    argv: [timeout, "3", redis-cli, "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}", --raw, BGSAVE]
    timeout_seconds: 5
    fail_action: warn

verification:
  - name: disk_has_room
    type: file
    path: ${params.directory}/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 95.0
    fail_action: escalate
    reason: If it is still full, something else fills it.
  - name: rabbitmq_takes_messages_again
    type: command
    when: (steps.?alarms_of_rabbitmq.?stdout.orValue('') + steps.?alarms_of_rabbitmq.?stderr.orValue('')).contains('disk space alarm')
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    expect: "!(result.stdout + result.stderr).contains('disk space alarm')"
    timeout_seconds: 20
    retries: 15
    retry_delay: 1s
    fail_action: escalate
    reason: Its own limit may want more room than there is now.
  - name: redis_takes_writes_again
    type: command
    when: steps.?have_redis_save_again.?stdout.orValue('').matches('(?i)background sav')
    argv: [timeout, "3", redis-cli, "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}", --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_last_bgsave_status:ok')
    timeout_seconds: 5
    retries: 60
    fail_action: escalate

no_rollback_reason: Whoever wants as many zeros again has them in a moment.

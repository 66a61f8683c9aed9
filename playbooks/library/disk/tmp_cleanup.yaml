metadata:
  name: tmp_cleanup
  version: "1.4.0"
  description: >
    Temporary files fill the disk: /tmp or /var/tmp or a scratch directory holds leftovers of
    uploads, sorts, builds and crashed jobs, disk usage of that mount rises and programs fail with
    "No space left on device" when they create a temporary file. Deletes files there that nobody
    has written for hours, and large ones after one hour.
  tags: [disk, tmp, scratch, cleanup]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is full of logs, database files or backups
    - the disk is out of inodes and has free space
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device.*(/tmp|/var/tmp|scratch)"
      - "(/tmp|/var/tmp).*no space left on device"
      - "could not (create|write).*temporary file"
      - "B under (/\\S+)?/(tmp|temp|scratch)(/|$)"
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://www.freedesktop.org/software/systemd/man/tmpfiles.d.html

parameters:
  directory:
    type: text
    description: The directory of temporary files. Of a host's disk it is where the most of them lie.
    from: "has(service.tmp_dir) ? service.tmp_dir : incident.top_consumers.filter(c, c.name.matches('/(tmp|temp|scratch)(/|$)'))[0].name"
    default: /tmp
    pattern: "/[A-Za-z0-9_.@/-]*(tmp|temp|scratch|cache)[A-Za-z0-9_.@/-]*"

diagnose:
  - name: it_lacks_room_and_not_inodes
    type: command
    argv: [df, "--output=pcent,ipcent", "${params.directory}"]
    expect: "result.stdout.matches('(?m)^ *([0-9]|[0-8][0-9])% +(9[5-9]|100)% *$') ? false : null"
    reason: Both read "No space left on device". Where only inodes are short, large files are not to blame.
  - name: leftovers_take_the_space
    type: file
    path: ${params.directory}/**
    older_than: 1h
    min_bytes: 1MiB
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
    reason: What nobody has written for an hour is at least half as much as the largest on the disk.
  - name: they_lie_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", "${params.directory}"]
    expect: result.stdout == incident.labels.mount
  # What was unpacked or copied here has its old times again, and only its last access tells that it is new.
  - name: nobody_has_just_put_or_read_them_there
    type: command
    argv: [find, "${params.directory}", -xdev, -type, f, -size, +1M, -mmin, "+60", -amin, "-60", -print, -quit]
    expect: result.stdout == ''
    timeout: 3500ms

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
  - name: measure
    type: file
    path: ${params.directory}/*
    operation: stat
    expect: result.exists
  - name: it_is_room_that_is_short
    type: command
    argv: [df, "--output=pcent,ipcent", "${params.directory}"]
    expect: "!result.stdout.matches('(?m)^ *([0-9]|[0-8][0-9])% +(9[5-9]|100)% *$')"
    timeout_seconds: 5
    fail_action: escalate
    reason: Old files would be lost here and nobody helped.
  - name: no_store_lies_here
    type: file
    path: ${params.directory}/**/{*.timeindex,MANIFEST-*,*.sst,PG_VERSION,ibdata1,version-2,VERSION}
    operation: stat
    expect: result.count == 0
    reason: Kafka, ZooKeeper, Hadoop and others keep their data below /tmp unless they are told where.
    fail_action: escalate
  - name: what_tmpfiles_keeps
    type: command
    argv: [grep, --recursive, --no-filename, --no-messages, "^[xX]", /etc/tmpfiles.d, /run/tmpfiles.d]
    expect_exit: [0, 1, 2]
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_excepted_it_from_cleaning
    type: command
    when: checks.?what_tmpfiles_keeps.?stdout.orValue('') != ''
    argv:
      - awk
      - >-
        BEGIN { here = ARGV[2] "/"; n = split(ARGV[1], rule, "\n"); for (i = 1; i <= n; i++) { split(rule[i], word, " ");
        kept = word[2]; if (!sub(/[*?[].*/, "", kept)) kept = kept "/";
        if (index(here, kept) == 1 || index(kept, here) == 1) { print word[2]; exit } } }
      - ${checks.what_tmpfiles_keeps.stdout}
      - ${params.directory}
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: The host's own tmpfiles.d says that something here must not be cleaned away.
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
  - name: they_are_no_backups
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, +1M, -mmin, "+60", -regextype, posix-extended,
      -iregex, ".*([.](sql|bak|rdb|pgdump|qcow2|vmdk)([.](gz|xz|zst|bz2|lz4|gpg|age))?|backup.*)", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: A dump that somebody made before a change may be the only way back.
  - name: who_has_a_home_here
    type: command
    argv: [find, /home, -mindepth, "1", -maxdepth, "1", -type, d, -regextype, posix-extended, -regex, "/home/[a-z][a-z0-9_-]+", -printf, "%f|"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_keeps_them_here
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, +64k, -mmin, "+60", -regextype, posix-extended,
      "!", -iregex, ".*(/var/log|tmp|temp|scratch|cache)[^/]*/(.*[/_.-])?(fill(er)?|junk|dummy|garbage|chaos|leftovers?|ballast|disk.?full|uploads?)([/_.0-9-].*)?", "(",
      -iregex, ".*(/var/log|tmp|temp|scratch|cache)[^/]*/(.*/)?[^/]*(restor|recover|rescue|salvage|migrat|archive|maildir)[^/]*/.*", -o,
      -iregex, ".*(/var/log|tmp|temp|scratch|cache)[^/]*/(.*/)?[^/]*(forensic|evidence|investigat|litigation|[^l]legal|incident|subpoena|lawsuit|thesis|dissertation|research|experiment|simulat|analys|manuscript|results?/|dataset|precious|important).*", -o,
      -regex, ".*(/var/log|tmp|temp|scratch|cache)[^/]*/(.*/)?(${checks.?who_has_a_home_here.?stdout.orValue('')})/.*", -o,
      -iregex, "${params.directory}/.*[.](csv|tsv|xlsx?|ods|docx?|odt|pst|mbox|eml|parquet|sqlite3?|mdb|accdb|dbf|pdf|jpe?g|tiff?|heic|mov|mkv|mp4|wav|flac|np[yz]|h5|hdf5|ipynb|ckpt|safetensors)([.](gz|xz|zst|bz2|lz4|gpg|age|zip))?", ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: What was copied or unpacked here keeps the times that it had, so that it looks long forgotten on its first
      day. Documents, tables, what was brought back from somewhere, somebody's
      work and what is examined are no leftovers of a program.
  - name: nobody_has_just_put_or_read_large_ones
    type: command
    argv: [find, "${params.directory}", -xdev, -type, f, -size, +1M, -mmin, "+60", -amin, "-60", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 60
    fail_action: escalate
    reason: What was unpacked or copied here a moment ago looks old and is needed now.
  # A program may read a few old ones again and again. Many were brought here. What lies deeper and is small, as in the
  # trees that builds unpack, is not deleted below, and says nothing of the rest.
  - name: nobody_has_just_put_or_read_many
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "1", -type, f, -size, "+8", -mmin, "+1440", -amin, "-60", -printf, "."]
    expect: size(result.stdout) < 50
    timeout_seconds: 60
    fail_action: escalate
    reason: What was unpacked or copied here a moment ago looks old and is needed now.
  # One that was booted before is not of today, however short it is up.
  - name: how_long_the_host_is_up
    type: command
    argv: [find, /, -maxdepth, "0", "!", -exec, journalctl, --boot=-1, --lines=1, --output=short, --quiet, --no-pager, ";", -exec, ps, -o, etimes=, -p, "1", ";"]
    timeout_seconds: 5
    fail_action: warn
  - name: nobody_has_brought_them_here_today
    type: command
    when: "!checks.?how_long_the_host_is_up.?stdout.orValue('').trim().matches('^[1-8]?[0-9]{1,4}$')"
    argv: [find, "${params.directory}", -xdev, -maxdepth, "2", -type, f, -size, "+8", -mmin, "+1500", -cmin, "-1440",
      "(", -size, "+1M", -printf, "%60f", -o, "!", -path, "${params.directory}/*/*", -printf, ".", ")"]
    expect: size(result.stdout) < 50
    timeout_seconds: 60
    fail_action: escalate
    reason: A large one or many have old times and are new here, as what was unpacked or moved. Where the host itself is of today, by a
      restore or an installation, all of its files are.
  - name: nobody_uses_the_large_ones
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -lname, "${params.directory}/*", "!", -lname, "* (deleted)",
      -exec, find, -L, "{}", -maxdepth, "0", -type, f, -size, +1M, -mmin, "+60", ";"]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: What a process holds open is no leftover, however old; without its name the disk would not even get
      its room back.

steps:
  - name: delete_large_leftovers
    type: file
    path: ${params.directory}/*
    operation: delete
    older_than: 1h
    min_bytes: 10MiB
    limit: 10000
    timeout: 2m
    fail_action: escalate
  - name: delete_large_leftovers_below
    type: file
    path: ${params.directory}/*/*
    operation: delete
    older_than: 1h
    min_bytes: 10MiB
    limit: 10000
    timeout: 2m
    fail_action: escalate
  - name: delete_old_files
    type: file
    path: ${params.directory}/*
    operation: delete
    older_than: 1d
    min_bytes: 4097
    limit: 100000
    timeout: 3m
    fail_action: escalate
    reason: What takes a page at most frees nothing, and may be somebody's note.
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
  - name: no_leftovers
    type: file
    path: ${params.directory}/*
    operation: stat
    older_than: 25h
    min_bytes: 4097
    expect: result.count == 0
  - name: directory_is_writable
    type: command
    argv: [test, -w, "${params.directory}"]
    timeout_seconds: 5
  - name: disk_has_room
    type: file
    path: ${params.directory}/*
    operation: stat
    expect: result.used_percent < 95.0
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

no_rollback_reason: Temporary files that nobody has written for so long are made anew by whoever
  needs them.

metadata:
  name: shared_memory_cleanup
  version: "1.2.0"
  description: >
    /dev/shm is full: "could not resize shared memory segment: No space left on device", bus errors,
    parallel queries or workers fail, since programs that were killed left their shared memory segments
    behind, or since somebody tried how much fits with a file of zeros and left it there. Removes segments that a runtime
    made for itself and large files of zeros that no process has open or mapped any more; what is in use,
    databases' own segments and semaphores stay.
  tags: [shared-memory, shm, tmpfs, leftover, disk]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the segments are in use
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "could not (resize|open|write to) shared memory segment .*no space left on device"
      - "/dev/shm\\b.*(full|no space left on device)"
      - "unable to (allocate|open|write to|resize) shared memory.*no space left on device"
      - "B under /dev/shm$"
  max_route: execute
  scope: host
  max_duration: 5m
  proof: proven
  references:
    - https://man7.org/linux/man-pages/man7/shm_overview.7.html
    - https://docs.python.org/3/library/multiprocessing.shared_memory.html

parameters:
  # Python, PyTorch, NCCL, Open MPI, MPICH, Chromium, Firefox. They make up a new name each time, so that nobody asks
  # for an old one again. PostgreSQL's may be needed while no process has them mapped, as may semaphores.
  names:
    type: text_list
    description: What find takes for a segment that a runtime made for itself.
    default: ["(", "-name", "psm_*", "-o", "-name", "torch_*", "-o", "-name", "nccl-*", "-o", "-name", "vader_segment.*", "-o", "-name", "sm_segment.*",
      "-o", "-name", "mpich_shar_tmp*", "-o", "-name", ".org.chromium.*", "-o", "-name", "org.chromium.*", "-o", "-name", "org.mozilla.ipc.*", ")"]
    pattern: "[()!]|-o|-name|[A-Za-z0-9_.*-]+"
  # A program may make room for itself, fill it with zeros and open it again later: only the name tells the two apart.
  measuring:
    type: text
    description: A regular expression over paths of files that somebody made to try how much there is room for.
    default: "/dev/shm/(.*[/_.-])?(fill(er)?|junk|dummy|garbage|chaos|leftovers?|ballast|zeros?|(big|test|large).?file|(disk|mem|memory|shm|speed|dd).?(full|test|hog))([/_.0-9-].*)?"
    pattern: "/dev/shm/.{1,1000}"
  only_zeros:
    type: text
    description: A Perl program that succeeds only if it has read a file to its end and found nothing but zeros.
    default: >-
      open F, "<:raw", $ARGV[0] or exit 1; while (1) { $n = sysread F, $b, 1048576; exit 1 if !defined $n; exit 0 if !$n;
      exit 1 if $b =~ tr/\0//c }
  minutes:
    type: integer
    description: >-
      A segment that was written to within so many minutes stays, unless it is one of Python's and no process runs
      that could have made it or could ask for it.
    default: 60
    min: 10
    max: 100000

diagnose:
  - name: it_is_shared_memory
    type: condition
    condition: >-
      incident.labels.?mount.orValue('') == '/dev/shm' || incident.events.exists(e,
      e.message.matches('(?i)(shared memory.*no space left|/dev/shm)'))
  # That `fuser` sees the first process run proves that it is there and may look at others: in some containers
  # not even root may. Else nothing counts as left behind.
  - name: some_are_left_behind
    type: command
    recheck: true
    argv: [find, /dev/shm, -xdev, -regextype, posix-extended, -type, f, "(", -mmin, "+${params.minutes}", "${params.names}", -o, -name, "psm_*", -o,
      -mmin, "-60", -size, "+8M", -links, "1", -iregex, "${params.measuring}", -exec, cmp, -s, "--bytes=8388608", "{}", /dev/zero, ";", ")",
      -exec, fuser, --silent, /proc/1/exe, ";", "!", -exec, fuser, --silent, "{}", ";", -print, -quit]
    expect: result.stdout != ''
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
  - name: it_is_full
    type: file
    path: /dev/shm/*
    operation: stat
    expect: result.used_percent != null && result.used_percent > 80.0
    reason: Where there is room nothing has to go.
  - name: others_processes_can_be_seen
    type: command
    argv: [id, -u]
    expect: result.stdout.trim() == '0'
    timeout_seconds: 5
    fail_action: escalate
    reason: Only root sees what all processes have mapped.
  # Whoever has made or opened one has this module in memory; in a Python that is not the distribution's it may be
  # built in.
  - name: who_shares_memory_in_python
    type: command
    argv: [find, /proc, -mindepth, "2", -maxdepth, "2", -path, "/proc/[0-9]*/maps", -exec, grep, -slE,
      "_posixshmem|/(app|data|home|mnt|nix|opt|root|snap|srv|tmp|usr/local|var|[^/ ]*conda[^/ ]*)/.*(python|pypy)[^/]*$", "{}", "+"]
    expect_exit: [0, 1]
    timeout_seconds: 20
    fail_action: escalate
  # A program that will use its memory later has its size set, but no room taken yet.
  - name: what_is_only_reserved
    type: command
    argv: [find, /dev/shm, -xdev, -type, f, -mmin, "-60", -size, "+8M", -links, "1", "!", "${params.names}", -exec, cmp, -s, "--bytes=8388608", "{}", /dev/zero, ";", -printf, "taken=%S "]
    timeout_seconds: 20
    fail_action: escalate
  - name: some_are_left_behind_now
    type: command
    argv: [find, /dev/shm, -xdev, -regextype, posix-extended, -type, f, "(", -mmin, "+${params.minutes}", "${params.names}", -o,
      -mmin, "+${checks.who_shares_memory_in_python.stdout == '' ? '0.2' : string(params.minutes)}", -name, "psm_*", -o,
      -mmin, "+0.2", -mmin, "-60", -size, "+${checks.what_is_only_reserved.stdout.contains('taken=0') ? '9000000000' : '8'}M", -links, "1", -iregex, "${params.measuring}",
      -exec, cmp, -s, "--bytes=8388608", "{}", /dev/zero, ";", -exec, perl, -e, "${params.only_zeros}", "{}", ";", ")",
      -exec, fuser, --silent, /proc/1/exe, ";", "!", -exec, fuser, --silent, "{}", ";", -print, -quit]
    expect: result.stdout != ''
    timeout: 1m
    retries: 8
    retry_delay: 2s
    fail_action: escalate
    reason: What fills it is in use, or nobody can tell whose it is.

steps:
  - name: remove_what_nobody_uses
    type: command
    argv: [find, /dev/shm, -xdev, -regextype, posix-extended, -type, f, "(", -mmin, "+${params.minutes}", "${params.names}", -o,
      -mmin, "+${checks.who_shares_memory_in_python.stdout == '' ? '0.2' : string(params.minutes)}", -name, "psm_*", -o,
      -mmin, "+0.2", -mmin, "-60", -size, "+${checks.what_is_only_reserved.stdout.contains('taken=0') ? '9000000000' : '8'}M", -links, "1", -iregex, "${params.measuring}",
      -exec, cmp, -s, "--bytes=8388608", "{}", /dev/zero, ";", -exec, perl, -e, "${params.only_zeros}", "{}", ";", ")",
      -exec, fuser, --silent, /proc/1/exe, ";", "!", -exec, fuser, --silent, "{}", ";", -printf, "%u %s %p\\n", -delete]
    timeout: 3m
    fail_action: escalate
    reason: The record names what went, and whose it was.

verification:
  - name: there_is_room
    type: file
    path: /dev/shm/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 90.0
    retries: 3
    retry_delay: 1s
    hold: 2s
    fail_action: escalate
    reason: If it is still full, something that is in use fills it.

no_rollback_reason: No process had them open or mapped, and who made them has ended or wrote nothing but zeros.

metadata:
  name: shared_memory_cleanup
  version: "2.0.0"
  summary: Delete abandoned segments and test files of zeros from /dev/shm.
  description: >
    /dev/shm is full: "could not resize shared memory segment: No space left on device", bus errors, parallel queries
    or workers fail, since programs that were killed left their shared memory segments behind, or since somebody tried
    how much fits with a file of zeros and left it there. Removes segments that a runtime made for itself and large
    files of zeros that no process has open or mapped any more; what is in use, databases' own segments and semaphores
    stay.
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
  minutes:
    type: integer
    description: A segment that was written more recently is kept, unless it is Python's and no process could use it.
    default: 60
    min: 10
    max: 100000
  names: { obsolete: true }
  measuring: { obsolete: true }
  only_zeros: { obsolete: true }

target: { path: /dev/shm }

diagnose:
  - name: shared_memory_is_affected
    type: condition
    condition: >-
      incident.labels.?mount.orValue('') == '/dev/shm'
      || incident.events.exists(e, e.message.matches('(?i)(shared memory.*no space left|/dev/shm)'))
  - name: files_look_abandoned
    type: inspect
    recheck: true
    source: files
    path: /dev/shm/*
    pattern: >-
      (?ix) /( psm_ | torch_ | nccl- | (vader|sm)_segment | mpich_ | [.]?org[.](chromium|mozilla) )
      | fill | junk | dummy | garbage | chaos | leftover | ballast | zero | file | full | test | hog
    where: >-
      item.type == 'file' && !item.is_open && (item.name.startsWith('psm_') || item.age_seconds > params.minutes * 60
      || item.size_bytes > 8388608 && item.text.matches('^\\x00+$'))
    select: item.path
    first: 1
    expect: result.count > 0
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - { name: is_full, type: condition, condition: facts.disk.used_percent > 80 }
  - { name: runs_as_root, type: condition, condition: facts.host.is_root, fail_action: escalate }
  - { name: can_see_other_processes, type: command, argv: [fuser, --silent, /proc/1/exe], fail_action: escalate }
  - { name: let_writers_finish, type: wait, duration: 12s, reason: Only files that are this old are deleted. }
  - name: mapped
    type: inspect
    source: lines
    path: /proc/[0-9]*/maps
    pattern: ' /dev/shm/\S+$'
    select: item.text.capture('\\S+$')
    limit: 5000
    retries: 2
    fail_action: escalate
  - name: python_users
    type: inspect
    source: lines
    path: /proc/[0-9]*/maps
    # A Python that uses shared memory has loaded this module. In other builds than the system's, it may be built in.
    pattern: >-
      (?x) _posixshmem
      | /(app|data|home|mnt|nix|opt|root|snap|srv|tmp|usr/local|var|[^/\s]*conda[^/\s]*)/.*(python|pypy)[^/]*$
    select: item.path
    first: 1
    retries: 2
    fail_action: escalate
  - name: segments
    type: inspect
    source: files
    path: /dev/shm/*
    # These runtimes never reuse a name. PostgreSQL's segments and semaphores may be needed even while unmapped.
    pattern: '/(psm_|torch_|nccl-|(vader|sm)_segment[.]|mpich_shar_tmp|[.]?org[.]chromium[.]|org[.]mozilla[.]ipc[.])'
    where: >-
      item.type == 'file' && !item.is_open && !(item.path in checks.mapped.items) && item.age_seconds >=
      (item.name.startsWith('psm_') && checks.python_users.count == 0 ? 12 : params.minutes * 60)
    select: item.path
    first: 900
    fail_action: escalate
  - name: reserved
    type: inspect
    source: files
    path: /dev/shm
    depth: 8
    where: item.size_bytes > 8388608 && item.disk_bytes < item.size_bytes && item.age_seconds < 3600
    select: item.path
    fail_action: escalate
    reason: A sparse file shows that a program reserves memory here, so files of zeros may be needed.
  - name: test_files
    type: inspect
    source: files
    path: /dev/shm/*
    pattern: >-
      (?ix) ^/dev/shm/(.*[_.-])? ( fill(er)? | junk | dummy | garbage | chaos | leftovers? | ballast | zeros?
      | (big|test|large).?file | (disk|mem|memory|shm|speed|dd).?(full|test|hog) ) ([_.0-9-].*)?$
    where: >-
      checks.reserved.count == 0 && item.type == 'file' && item.links == 1 && item.size_bytes > 8388608
      && item.age_seconds < 3600 && !item.is_open
    select: item.path
    limit: 100
    fail_action: escalate
  - { use: unused_files_of_zeros, with: { paths: "${checks.test_files.items}" } }
  - name: abandoned
    type: value
    values: { paths: checks.segments.items + checks.zeros.paths }
    expect: size(result.paths) > 0
    fail_action: escalate
    reason: The files are in use, or their purpose is unknown.
  - { name: none_is_in_use, type: command, argv: [fuser, -s, "${checks.abandoned.paths}"], expect_exit: 1,
      fail_action: escalate }

steps:
  - { name: delete, type: file, operation: delete, path: "${checks.abandoned.paths}", older_than: 12s }

verification:
  - { use: disk_has_room, with: { below_percent: 90 } }

no_rollback_reason: Deleted files cannot be restored. No process had them open or mapped.

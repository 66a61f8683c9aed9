metadata:
  name: build_cache_clean
  version: "2.0.0"
  summary: Delete a build tool's cache, first those older than a day, then the rest if no build runs.
  description: >
    Caches of build tools fill a disk: pip, npm, yarn, uv or Go keep gigabytes of downloads below .cache or .npm in
    the home directory of a build user, /home or the runner's disk runs low, and builds fail with "No space left on
    device". Deletes what these tools have not written for a day, and the rest if nobody builds; they download it
    again when they need it.
  tags: [disk, cache, pip, npm, build]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - uploads, databases, mail or backups fill the disk
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device"
      - "B under /\\S+/\\.cache/(pip|uv|yarn|go-build|composer)(/|$)"
      - "B under /\\S+/\\.npm/_cacache(/|$)"
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://pip.pypa.io/en/stable/topics/caching/
    - https://docs.npmjs.com/cli/commands/npm-cache

parameters:
  directory:
    type: text
    description: The cache. By default the largest on the disk.
    from: >-
      incident.top_consumers.filter(c,
      c.name.matches('/([.]cache/(pip|uv|yarn|go-build|composer)|[.]npm/_cacache)(/|$)'))[0].name
    default: /var/cache/none/.cache/pip
    pattern: "/[A-Za-z0-9_.@/-]+/([.]cache/(pip|uv|yarn|go-build|composer)|[.]npm/_cacache)(/[A-Za-z0-9_.@/-]*)?"
  builds: { obsolete: true }

target: { path: "${params.directory}" }

diagnose:
  - { name: cache_takes_the_space, type: condition, condition: facts.space.is_significant }

pre_execution_checks:
  - { name: old_files, type: file, path: "${params.directory}/**", older_than: 1d }
  - name: builds
    type: process
    match: { cmdline: "(^|[ /])(pip[0-9.]*|pipx|poetry|tox|uv|npm|npx|pnpm|yarn|go|composer|make|gradle|mvn)( |$)" }
  - name: something_may_be_deleted
    type: condition
    condition: >-
      checks.old_files.count > 0 ||
      facts.space.bytes > 0 && facts.disk.used_percent >= 90 && checks.builds.count == 0 && !facts.space.is_open
    fail_action: escalate
    reason: A running build may need what it has just downloaded.

steps:
  - name: delete_old_files
    type: file
    operation: delete
    path: ${params.directory}/**
    older_than: 1d
    limit: 100000
    timeout: 3m
  - { name: measure_again, type: facts }
  - name: delete_the_rest
    type: file
    when: facts.disk.used_percent >= 90 && checks.builds.count == 0 && facts.space.is_complete && !facts.space.is_open
    operation: delete
    path: ${params.directory}/**
    limit: 100000
    timeout: 3m

verification:
  - use: disk_has_room

no_rollback_reason: The tools download again what they need.

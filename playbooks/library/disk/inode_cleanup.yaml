metadata:
  name: inode_cleanup
  version: "1.6.0"
  description: >
    A file system runs out of inodes although it has free space: millions of tiny files such as
    expired sessions, cache entries, mail queue or spool leftovers, "No space left on device" while
    df shows room, disk inodes percent near 100. Deletes small stale files in the configured
    session or cache directory.
  tags: [disk, inodes, sessions, cache, cleanup]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is out of bytes rather than inodes
  signature:
    series:
      - { metric: system.disk_inodes_percent, direction: above }
      - { metric: disk.directory_files, direction: above }
      - { metric: "node_filesystem_files_free*", direction: below }
    logs:
      - "no space left on device"
      - "(out of|no free) inodes"
      - "[0-9]{3,} files [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: host
  max_duration: 15m
  references:
    - https://man7.org/linux/man-pages/man7/inode.7.html

parameters:
  directory:
    type: text
    description: The directory of sessions or cache entries. Of a host's disk it is the fullest one
      whose name says that its files are made anew.
    from: "has(service.session_dir) ? service.session_dir : has(service.tmp_dir) ? service.tmp_dir :
      incident.labels.?mount.orValue('').matches('^/var/cache/[^/]+$') && !incident.labels.mount.matches('/(apt|bind|debconf|named|samba)$') ? incident.labels.mount : incident.top_consumers.filter(c, c.name.matches('/(sess|sessions?|cache|tmp|temp|scratch)(/|$)'))[0].name"
    default: /tmp
    pattern: "/[A-Za-z0-9_.@/-]*(sess|session|cache|tmp|temp|spool|scratch)[A-Za-z0-9_.@/-]*"
  older_than_minutes:
    type: integer
    description: A file that nobody has written for longer than this is stale. What a program keeps below /var/cache
      is made anew by it whenever it is missing, however young it is; of that the oldest go first, and no more than needed.
    from: >-
      !has(service.session_dir) && !has(service.tmp_dir) &&
      (incident.labels.?mount.orValue('').matches('^/var/cache/[^/]+$') &&
      !incident.labels.mount.matches('/(apt|bind|debconf|named|samba)$') ||
      incident.top_consumers.filter(c, c.name.matches('/(sess|sessions?|cache|tmp|temp|scratch)(/|$)'))[0].name.matches('^/var/cache/[^/]+(/|$)') &&
      !incident.top_consumers.filter(c, c.name.matches('/(sess|sessions?|cache|tmp|temp|scratch)(/|$)'))[0].name.matches('^/var/cache/(apt|bind|debconf|named|samba)(/|$)'))
      ? 0 : 1440
    default: 1440
    min: 0
    max: 525600
  no_cache:
    type: text
    description: A regular expression of find over paths that nobody makes anew, even in a cache. They stay for a day.
    default: '.*\(sess\|token\|login\|cart\|basket\|upload\|queue\|spool\|[.]lock$\|[.]pid$\).*'
  temporary:
    type: text
    description: A regular expression of find over directories that programs make for one job each, as mkdtemp(3) calls them.
    default: '.*/\(tmp\|temp\|scratch\)/\(.*/\)?\(tmp\|temp\|job\|work\|build\|run\)[^/][^/][^/][^/]+\(/.*\)?'

diagnose:
  - name: inodes_are_short
    measures: true
    type: command
    argv: [df, "--output=ipcent", "${params.directory}"]
    expect: >-
      incident.anomalies.exists(a, a.metric == 'system.disk_inodes_percent' || a.metric == 'disk.directory_files' || a.metric.startsWith('node_filesystem_files')) ||
      result.stdout.matches('(9[5-9]|100)%')
    reason: Whoever can't create a file says so before the disk was measured again.
  - name: there_are_many_stale_files
    type: command
    recheck: true
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -size, "-64k",
      "(", -mmin, "+${params.older_than_minutes}", "${params.older_than_minutes > 0 ? ['-amin', '+' + string(params.older_than_minutes < 60 ? params.older_than_minutes : 60)] : ['(', '-mmin', '+1440', '-o', '!', '-iregex', params.no_cache, ')']}", -o, -empty, "!", -iname, "*lock*", "!", -name, ".*", ")", -printf, ".",
      -o, -type, d, -empty, -mmin, "+1440", -regex, "${params.temporary}", -printf, "."]
    expect: size(result.stdout) >= 1000
    timeout: 3500ms
    reason: A dot for each of them. What is empty needs no age to be missed by nobody.
  - name: they_lie_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", "${params.directory}"]
    expect: result.stdout == incident.labels.mount
  # Measurements, recordings and trainings have sessions too. Those of a web site are called by a prefix or a random key.
  - name: its_sessions_are_those_of_a_web_site
    type: command
    when: "!has(service.session_dir) && params.directory.matches('/sess(ions?)?(/|$)')"
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -mmin, "+${params.older_than_minutes}", -regextype, posix-extended,
      "!", -regex, ".*/(sess_[^/]*|[^/]*([0-9a-f]{16}|[0-9A-Za-z]{24})[^/]*)", -print, -quit]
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
  - name: empty_files
    type: command
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -empty, "!", -iname, "*lock*", "!", -name, ".*", -printf, "."]
    timeout: 2m
    fail_action: escalate
  - name: empty_directories
    type: command
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, d, -empty, -mmin, "+1440", -regex, "${params.temporary}", -printf, "."]
    timeout: 2m
    fail_action: escalate
  # Who unpacks or copies files gives them the times that they had; only their last access and change tell that they are
  # new here. Where the host itself is of today, by a restore or an installation, all of its files are. One that was
  # booted before is older, however short it is up.
  - name: how_long_the_host_is_up
    type: command
    when: params.older_than_minutes > 0
    argv: [find, /, -maxdepth, "0", "!", -exec, journalctl, --boot=-1, --lines=1, --output=short, --quiet, --no-pager, ";", -exec, ps, -o, etimes=, -p, "1", ";"]
    timeout_seconds: 5
    fail_action: warn
  - name: there_are_stale_files
    type: command
    when: size(checks.empty_files.stdout) + size(checks.empty_directories.stdout) < 1000
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -mmin, "+${params.older_than_minutes}",
      "${params.older_than_minutes > 0 ? ['-amin', '+' + string(params.older_than_minutes < 60 ? params.older_than_minutes : 60)] : []}", "${params.older_than_minutes == 0 || checks.?how_long_the_host_is_up.?stdout.orValue('').trim().matches('^[1-8]?[0-9]{1,4}$') ? [] : ['!', '(', '-mmin', '+1500', '-cmin', '-1440', ')']}", -print, -quit]
    expect: result.stdout != ''
    timeout: 2m
    reason: If nothing here is stale, the files are elsewhere and a person has to look.
    fail_action: escalate
  - name: they_are_sessions_of_a_web_site
    type: command
    when: "!has(service.session_dir) && params.directory.matches('/sess(ions?)?(/|$)')"
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -mmin, "+${params.older_than_minutes}", -regextype, posix-extended,
      "!", -regex, ".*/(sess_[^/]*|[^/]*([0-9a-f]{16}|[0-9A-Za-z]{24})[^/]*)", -print, -quit]
    expect: result.stdout == ''
    timeout: 2m
    fail_action: escalate
    reason: What is called otherwise may be somebody's work. Configure `session_dir` of the service whose
      sessions they are.
  - name: nobody_keeps_them_here
    type: command
    when: "!has(service.tmp_dir) && params.directory.matches('/(tmp|temp|scratch)(/|$)')"
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -size, "+0", -mmin, "+${params.older_than_minutes}", -regextype, posix-extended, "(",
      -iregex, ".*/([^/]*(backup|restor|recover|rescue|salvage|migrat|archive|maildir)[^/]*|[.](git|svn|hg)|cur)/.*", -o,
      -iregex, ".*(tmp|temp|scratch)[^/]*/(.*/)?[^/]*(forensic|evidence|investigat|litigation|[^l]legal|subpoena|lawsuit|thesis|dissertation|research|experiment|simulat|analys|manuscript|dataset|precious|important).*", -o,
      -iregex, ".*[.](csv|tsv|xlsx?|ods|docx?|odt|pst|mbox|eml|parquet|sqlite3?|mdb|accdb|dbf|pdf|jpe?g|tiff?|heic|mov|mkv|mp4|sql|bak|java|py|php|cs?|cpp|go|rs|rb|tex)([.](gz|xz|zst|bz2|lz4|gpg|age|zip))?", ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 30
    fail_action: escalate
    reason: What was copied or unpacked here keeps the times that it had, so that it looks long forgotten on its first
      day. Mail, documents, tables and sources are no leftovers of a program.
  - name: no_note_says_to_keep_them
    type: command
    when: "!has(service.tmp_dir) && params.directory.matches('/(tmp|temp|scratch)(/|$)')"
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, "-16", "(", -iname, "*not*delete*", -o, -iname, "*not*remove*", -o, -iname, "readme*", ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Somebody left a note with them.

steps:
  # Before the files: a directory from which one is deleted is new.
  - name: delete_empty_directories_of_jobs
    type: command
    when: size(checks.empty_directories.stdout) >= 200
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, d, -empty, -mmin, "+1440", -regex, "${params.temporary}", -delete]
    timeout: 10m
    fail_action: warn
  - name: delete_stale_files
    type: command
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -mmin, "+${params.older_than_minutes == 0 ? 1440 : params.older_than_minutes}",
      "${params.directory.matches('/(tmp|temp|scratch)(/|$)') ? ['-regextype', 'posix-extended', '!', '-iregex', '.*/(tmp|temp|scratch)/[^/]*[.](txt|md|rst|org|rtf)'] : []}",
      "${params.older_than_minutes > 0 ? ['-amin', '+' + string(params.older_than_minutes < 60 ? params.older_than_minutes : 60)] : []}", "${params.older_than_minutes == 0 || checks.?how_long_the_host_is_up.?stdout.orValue('').trim().matches('^[1-8]?[0-9]{1,4}$') ? [] : ['!', '(', '-mmin', '+1500', '-cmin', '-1440', ')']}", -delete]
    timeout: 10m
    fail_action: escalate
    reason: There may be millions; find goes through them one by one and leaves links alone. A text that lies by itself
      among temporary files is somebody's note.
  - name: without_the_stale
    type: command
    argv: [df, "--output=ipcent", "${params.directory}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: delete_cache_entries_of_hours
    type: command
    when: params.older_than_minutes == 0 && !steps.without_the_stale.stdout.matches(' [1-7]?[0-9]%')
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -mmin, "+60", "!", -iregex, "${params.no_cache}", -delete]
    timeout: 10m
    fail_action: escalate
  - name: without_the_old
    type: command
    argv: [df, "--output=ipcent", "${params.directory}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: delete_empty_files
    type: command
    when: size(checks.empty_files.stdout) >= 1000 && !steps.without_the_old.stdout.matches(' [1-7]?[0-9]%')
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -empty, "!", -iname, "*lock*", "!", -name, ".*",
      "!", -newermt, "1 second ago", -delete]
    timeout: 10m
    fail_action: escalate
    reason: Thousands of them are no flags; one that was just made may be about to be written.
  - name: without_the_empty
    type: command
    argv: [df, "--output=ipcent", "${params.directory}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: delete_young_cache_entries
    type: command
    when: params.older_than_minutes == 0 && !steps.without_the_empty.stdout.matches(' [1-7]?[0-9]%')
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -mmin, "+0", "!", -iregex, "${params.no_cache}", -delete]
    timeout: 10m
    fail_action: escalate
  - name: delete_empty_directories_of_nginx
    type: command
    when: params.older_than_minutes == 0
    argv: [find, "${params.directory}", -xdev, -mindepth, "2", -maxdepth, "3", -type, d, -regextype, posix-extended, -regex, ".*/[0-9a-f]/[0-9a-f]{2}", -empty, -delete]
    expect_exit: [0, 1]
    timeout: 1m
    fail_action: warn
    reason: A cache of `levels=1:2` has four thousand of them, each with an inode, and nginx makes them anew. Other
      programs may not, so theirs stay.

verification:
  # What came of age while the others were deleted is not counted.
  - name: none_is_left
    type: command
    when: params.older_than_minutes > 0
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f, -mmin, "+${params.older_than_minutes + 15}",
      "${params.directory.matches('/(tmp|temp|scratch)(/|$)') ? ['-regextype', 'posix-extended', '!', '-iregex', '.*/(tmp|temp|scratch)/[^/]*[.](txt|md|rst|org|rtf)'] : []}",
      "${params.older_than_minutes > 0 ? ['-amin', '+' + string(params.older_than_minutes < 60 ? params.older_than_minutes + 15 : 75)] : []}", "${params.older_than_minutes == 0 || checks.?how_long_the_host_is_up.?stdout.orValue('').trim().matches('^[1-8]?[0-9]{1,4}$') ? [] : ['!', '(', '-mmin', '+1500', '-cmin', '-1455', ')']}", -print, -quit]
    expect: result.stdout == ''
    timeout: 2m
  - name: there_are_inodes_again
    type: command
    argv: [df, "--output=ipcent", "${params.directory}"]
    expect: "!result.stdout.matches('(9[5-9]|100)%')"
    timeout_seconds: 10
    reason: If there are still none, something else has them.
  - name: directory_is_writable
    type: command
    argv: [test, -w, "${params.directory}"]
    timeout_seconds: 5

no_rollback_reason: A session or cache entry of yesterday is made anew when it is needed.

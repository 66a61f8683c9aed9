metadata:
  name: time_sources_reread
  version: "2.0.0"
  summary: Make chrony reload its changed source files.
  description: >
    chronyd runs and asks time servers that are gone: "no time server answers chrony", none of its sources
    can be reached, "Can't synchronise: no selectable sources", while its files of sources name other servers
    since somebody or DHCP changed them, and nobody told chrony. Has chrony read these files again, which keeps
    the sources that did not change, and waits until one answers; the clock is not stepped.
  tags: [time, ntp, chrony, sources, reload]
  impact: change
  idempotent: true
  proof: proven
  services: [chrony, chronyd]
  not_when:
    - cannot talk to daemon
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: node_timex_sync_status, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "(no|none of the|all) (time |ntp )?(servers?|sources?) .*(answer|reach|respon|selectable|synchroni[sz])"
      - "no selectable sources"
      - "(not (in sync|synchroni[sz]ed)|unsynchroni[sz]ed)"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://chrony-project.org/doc/4.3/chronyc.html

parameters:
  answers: { obsolete: true }

# The sixth field of a source is its reachability in octal. It is odd if the last request was answered.
diagnose:
  - name: no_source_responds
    type: command
    argv: [chronyc, -n, -c, sources]
    expect_exit: [0, 1]
    expect: result.stdout.matches('(?m)^[=^]') && !result.stdout.matches('(?m)^([^,]*,){5}[0-7]*[1357],')
  - name: source_files_changed
    type: command
    argv: [find, /etc/chrony/sources.d, /run/chrony-dhcp, -maxdepth, "1", -name, "*.sources",
      -newer, /run/chrony/chronyd.pid]
    expect_exit: [0, 1]
    expect: result.stdout != ''

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_no_source_responds
    type: command
    argv: [chronyc, -n, -c, sources]
    expect: result.stdout.matches('(?m)^[=^]') && !result.stdout.matches('(?m)^([^,]*,){5}[0-7]*[1357],')
    reason: If one responds, chrony recovers by itself.
  - name: source_files_are_newer_than_daemon
    type: command
    argv: [find, /etc/chrony/sources.d, /run/chrony-dhcp, -maxdepth, "1", -name, "*.sources",
      -newer, /run/chrony/chronyd.pid]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    fail_action: escalate
    reason: Otherwise chrony has already read them, and an operator must find other servers.

steps:
  - { name: reload_sources, type: command, argv: [chronyc, reload, sources] }

verification:
  - name: a_source_responds
    type: command
    argv: [chronyc, -n, -c, sources]
    expect: result.stdout.matches('(?m)^([^,]*,){5}[0-7]*[1357],')
    timeout: 5s
    retries: 60
    retry_delay: 500ms
  - use: check_passes

no_rollback_reason: chrony now uses the servers that its files name, as it would after its next start.

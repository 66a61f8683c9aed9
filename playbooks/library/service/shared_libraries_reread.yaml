metadata:
  name: shared_libraries_reread
  version: "2.0.0"
  summary: Run `ldconfig` to register an installed library that a service misses, and start it.
  description: >
    A service does not start since the last deployment or installation, as it does not find a shared library that is
    there: "error while loading shared libraries: libshop.so.2: cannot open shared object file: No such file or
    directory", "ImportError" or "OSError" with the same words, exit status 127. The library was copied to its place,
    or its directory named below /etc/ld.so.conf.d, and nobody ran ldconfig. Reads the directories of libraries anew,
    and starts the unit.
  tags: [library, shared object, ldconfig, linker, deploy, start]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [a package that the service needs is not installed]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: 127 }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "cannot open shared object file"
      - "error while loading shared libraries"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/ldconfig.8.html
    - https://man7.org/linux/man-pages/man8/ld.so.8.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'

target: { unit: "${params.unit}" }

diagnose:
  - name: library_is_missing
    type: condition
    condition: >-
      facts.log.lines.exists(line, line.matches('\\.so[\\d.]*: cannot open shared object file'))
  - name: library_is_installed
    type: command
    when: facts.log.lines.exists(line, line.contains('cannot open shared object file'))
    argv: [ldconfig, -N, -X, --verbose]
    expect: >-
      result.stdout.contains('\t' + facts.log.lines.join(' ').capture('([\\w+.-]+): cannot open shared') + ' ->')
    timeout: 7s
    reason: With `-N -X`, ldconfig only lists what it would register.

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: library
    type: value
    values:
      name: >-
        facts.log.lines.join(' ').capture('(?:^| )(\\w[\\w+.-]*\\.so[\\d.]*): cannot open shared object')
    expect: result.name != ''
    fail_action: escalate
    reason: The linker does not search for a library that is named by its path.
  - name: not_in_cache
    type: command
    argv: [grep, --quiet, --fixed-strings, --, "${checks.library.name}", /etc/ld.so.cache]
    expect_exit: [1, 2]
    fail_action: escalate
    reason: A registered library that cannot be opened has another fault.

steps:
  - { name: rebuild_cache, type: command, argv: [ldconfig], timeout: 60s }
  - name: is_in_cache
    type: command
    argv: [grep, --quiet, --fixed-strings, --, "${checks.library.name}", /etc/ld.so.cache]
  - use: start_service_or_job

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job" }
  - { use: job_has_not_failed, when: facts.unit.is_job }

no_rollback_reason: The cache is derived from the installed libraries, and any package installation rebuilds it too.

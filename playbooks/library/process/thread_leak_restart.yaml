metadata:
  name: thread_leak_restart
  version: "2.0.0"
  summary: Restart a service that has leaked threads until it cannot start another.
  description: >
    A service leaks threads: "RuntimeError: can't start new thread", "OutOfMemoryError: unable to create native
    thread", "pthread_create failed: Resource temporarily unavailable", its number of threads has risen into the
    hundreds or thousands and never falls, requests are refused or hang while memory and descriptors are free.
    Restarts the service, which frees them; the leak itself is for its owners.
  tags: [process, threads, leak, restart]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - fork rejected by pids controller
    - too many open files
  signature:
    series:
      - { metric: process.threads, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
      - { metric: check.state, direction: above }
      - { metric: jvm_threads_*, direction: above }
      - { metric: "*process_num_threads", direction: above }
    logs:
      - "can't start new thread"
      - "unable to create (new )?(native )?thread"
      - "pthread_create.*(failed|resource temporarily unavailable)"
      - "(too many|number of|leaks?) threads|threads? (leak|CRITICAL|WARNING)"
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man3/pthread_create.3.html

parameters:
  min_threads: { type: integer, description: The fewest threads of one process that count as a leak., default: 100 }

diagnose:
  - name: has_many_threads
    type: condition
    recheck: true
    condition: has(facts.process) && facts.process.max_threads >= params.min_threads
  - name: has_used_up_its_limit
    type: condition
    measures: true
    # Threads can also fail for lack of memory, so no shortage is no objection.
    condition: >-
      facts.holders.items.exists(h, h.resource == 'processes' && h.name == facts.unit.name && h.percent >= 90)
      ? true : null
  - name: cannot_start_threads
    type: condition
    condition: facts.log.lines.exists(line, line.matches('(?i)start new thread|create.*thread|pthread_create'))

pre_execution_checks:
  - name: still_has_many_threads
    type: condition
    condition: has(facts.process) && facts.process.max_threads >= params.min_threads
  - name: threads_are_not_serving
    type: condition
    condition: "!facts.service.is_backend && facts.process.active_clients * 2 < facts.process.max_threads"
    fail_action: escalate
    reason: One thread for each client is not a leak.
  - use: may_restart

steps:
  - { name: restart, type: service, operation: restart, timeout: 90s }

verification:
  - use: service_is_healthy
  - name: has_few_threads
    type: condition
    condition: facts.process.max_threads < params.min_threads
    fail_action: warn
  - use: check_passes

no_rollback_reason: A restart cannot be undone.

metadata:
  name: zombie_reaper
  version: "2.0.0"
  summary: Signal the parents of zombies to reap them, and end idle parents that do not.
  description: >
    Zombie processes pile up: a parent does not wait for its children, defunct entries fill the
    process table, zombies rise and forks may soon fail with "Resource temporarily unavailable".
    Reminds the parent with SIGCHLD to reap its children and, where many zombies stay, ends the
    parent so that init adopts and reaps them; a parent that is a service itself is left to its
    owners.
  tags: [process, zombie, defunct]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - processes hang in uninterruptible sleep
  signature:
    series:
      - { metric: process.zombies, direction: above }
      - { metric: node_processes_state, direction: above }
    logs:
      - "fork.*resource temporarily unavailable"
      - "defunct"
      - "zombie|STATE = Z"
  max_route: execute
  scope: host
  max_duration: 2m
  references:
    - https://man7.org/linux/man-pages/man2/wait.2.html

parameters:
  many:
    type: integer
    description: The number of zombies from which their parents are ended.
    default: 5
    min: 1
    max: 100000
  protected:
    type: text
    description: A regular expression for the names of parents that are never ended, besides known system programs.
    default: "^$"
  many_of_a_server: { obsolete: true }
  long_work: { obsolete: true }

diagnose:
  - name: many_zombies
    type: process
    measures: true
    recheck: true
    match: { cmdline: "^$", state: Z, limit: 1000 }
    expect: result.count >= params.many
  - name: few_parents
    type: process
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    expect: result.count >= 1 && result.count <= 20

pre_execution_checks:
  - use: severity_warrants_action
  - name: parents
    type: process
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    expect: result.count > 0
  - name: names
    type: command
    argv: [ps, -o, comm=, -p, "${checks.parents.pids}"]
    expect: "!result.stdout.matches('(?m)^(' + params.protected + ')$')"
    fail_action: escalate
  - name: no_parent_is_a_system_program
    type: inspect
    source: list
    items: ${checks.names.stdout.lines()}
    pattern: >-
      (?x) ^( systemd.* | init | hale | sshd | dbus-daemon | dbus-broker | containerd.* | conmon | dockerd | kubelet
      | tini | dumb-init | s6-svscan | runsvdir | supervisord | postgres | mysqld | mariadbd | mongod | redis-server
      | etcd | nginx | haproxy | beam.smp | java | qemu.* | libvirtd )$
    expect: result.count == 0
    fail_action: escalate
  - name: no_parent_is_a_service
    type: command
    argv: [ps, -o, "unit:200=", -p, "${checks.parents.pids}"]
    expect: "!result.stdout.matches('(?m)[.]service *$')"
    fail_action: escalate
  - use: processes_are_idle
    with: { pids: "${checks.parents.pids.map(p, string(p))}" }

steps:
  - name: ask_parents_to_reap
    type: process
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    operation: signal
    signal: CHLD
    grace: 1s
  - { name: let_parents_reap, type: wait, duration: 400ms }
  - { name: remaining, type: process, match: { cmdline: "^$", state: Z, limit: 1000 } }
  - name: no_unchecked_parent
    type: process
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    expect: result.pids.all(p, p in checks.parents.pids)
  - name: end_parents
    type: process
    when: steps.remaining.count >= params.many
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    operation: signal
    signal: TERM
    grace: 5s
    kill_after: true

verification:
  - name: zombies_are_reaped
    type: process
    match: { cmdline: "^$", state: Z, limit: 1000 }
    expect: result.count < params.many
    retries: 5
    hold: 1s

no_rollback_reason: An ended process cannot be restored. Its owner can run it again.

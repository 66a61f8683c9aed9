summary: Processes have no running child, no file open for writing and no TCP connection, and use no CPU.
parameters:
  pids: { type: text_list, description: Their IDs. }
steps:
  - name: no_child_is_running
    type: command
    argv: [ps, -o, stat=, --ppid, "${with.pids.join(',')}"]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?m)^ *[^Z ]')"
    fail_action: escalate
  - name: no_file_is_being_written
    type: inspect
    source: files
    path: ${with.pids.map(p, '/proc/' + p + '/fd')}
    depth: 1
    where: >-
      item.type == 'link' && item.permissions.contains('w') && item.name != '2' && item.target.startsWith('/')
      && !item.target.matches('^/(dev|run)/|[.](log|out|lock|pid)$')
    select: item.target
    expect: result.count == 0
    fail_action: escalate
    reason: Ending the process would leave the file incomplete.
  - name: no_connection_is_open
    type: command
    argv: [ss, --tcp, --numeric, --processes, --no-header, state, established]
    expect: "!with.pids.exists(p, result.stdout.contains(',pid=' + p + ','))"
    fail_action: escalate
    reason: The process may be serving a client or waiting for a server.
  - name: cpu_before
    type: inspect
    source: lines
    path: ${with.pids.map(p, '/proc/' + p + '/schedstat')}
    select: int(item.text.words()[0])
    fail_action: escalate
  - { name: watch, type: wait, duration: 1s }
  - name: use_under_1_ms_of_cpu
    type: inspect
    source: lines
    path: ${with.pids.map(p, '/proc/' + p + '/schedstat')}
    select: int(item.text.words()[0])
    expect: result.count == size(with.pids) && sum(result.items) - sum(checks.cpu_before.items) < 1000000
    fail_action: escalate

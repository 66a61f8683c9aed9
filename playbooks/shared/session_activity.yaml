summary: Record the CPU time, I/O and outbound connections of the processes in some sessions.
parameters:
  sessions: { type: text_list, description: The session IDs. }
steps:
  - { name: members, type: command, argv: [pgrep, --session, "${with.sessions.join(',')}"] }
  - name: cpu
    type: inspect
    source: processes
    where: string(item.pid) in checks.members.stdout.words()
    select: double(item.cpu_seconds)
  - name: io
    type: inspect
    source: lines
    path: ["${checks.members.stdout.words().map(pid, '/proc/' + pid + '/io')}"]
    pattern: char|bytes
    select: item.text
    expect: result.count > 0
  - name: sockets
    type: command
    argv: [ss, --tcp, --numeric, --no-header, --processes, --info, --oneline, state, established, "( sport ge :32768 )"]
    expect: result.dropped_bytes == 0
  - name: connections
    type: inspect
    source: list
    items: ${checks.sockets.stdout.lines()}
    where: item.capture('pid=(\\d+),') in checks.members.stdout.words()
    select: >-
      {'pid': item.capture('pid=(\\d+),'), 'local': item.words()[2], 'peer': item.words()[3],
      'bytes': item.captures('bytes_(?:sent|received):(\\d+)')}

metadata:
  name: rsyslog_queue_index_renew
  version: "2.0.0"
  summary: Rebuild the truncated index of rsyslog's disk queue from the queue's files.
  description: >
    rsyslog forwards nothing more since the host crashed, lost its power or had a full disk, though it runs and the
    log server answers: no log line arrives, "error starting up action queue", "error starting up disk queue, using
    pure in-memory mode", "error creating disk queue - giving up". The index of its disk queue, a file that ends with
    .qi, was written only in part, and it can't read what waits in the queue. Stops it, writes the index anew from the
    files of the queue, and starts it, so that what waited is sent as well.
  tags: [logs, rsyslog, queue, spool, crash, qi]
  impact: change
  idempotent: true
  proof: proven
  services: [rsyslog]
  not_when: [the log server is down, the disk of the logs is full]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "error (starting up|creating) (action|disk|main) queue"
      - "\\b(no|nothing|not|none|never)\\b.*\\b(log|logs|lines?|messages?|entries)\\b.*\\b(reach(ed)?|arriv(ed|es?)|shipped|forwarded|collected|ingested|received)\\b"
      - "\\b(no|nothing|not|none|never)\\b.*\\b(shipped|forwarded|collected|ingested)\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.rsyslog.com/doc/concepts/queues.html
    - https://github.com/rsyslog/rsyslog/blob/main/tools/recover_qi.pl

parameters:
  torn: { obsolete: true }
  index: { obsolete: true }

diagnose:
  - name: index_is_damaged
    type: condition
    condition: has(facts.rsyslog) && facts.rsyslog.has_damaged_queue
    measures: true
    weight: decisive
  - { name: is_running, type: condition, when: "!facts.service.is_running", condition: facts.service.is_running }

pre_execution_checks:
  - use: severity_warrants_action
  - use: check_still_fails
  - use: rsyslog_may_stop
  - name: index
    type: inspect
    source: files
    path: /var/{spool,lib}/rsyslog/*.qi
    where: item.type == 'file' && size(item.text.captures('(?m)^>End$')) < 3
    select: "{'path': item.path, 'queue': item.name.capture('(.*)[.]qi'), 'owner': item.owner + ':' + item.group}"
    expect: result.count == 1
    fail_action: escalate
  - name: segments
    type: inspect
    source: files
    path: ${checks.index.items[0].path.dirname()}/${checks.index.items[0].queue}.[0-9]*
    pattern: '\.\d+$'
    sort: item.name
    select: >-
      {'path': item.path, 'number': int(item.name.capture('[0-9]+$')), 'bytes': item.size_bytes,
      'is_open': item.is_open}
    expect: result.items.all(s, !s.is_open && s.number - result.items[0].number < result.count)
    fail_action: escalate
    reason: The queue is in use, or one of its files is missing.
  - name: has_room
    type: file
    path: "${checks.index.items[0].path}"
    expect: result.used_percent < 99.0
    fail_action: escalate

steps:
  # The socket would start rsyslog again. The journal keeps new messages meanwhile.
  - { name: stop, type: command, argv: [systemctl, stop, syslog.socket, "${service.unit}"], timeout: 90s }
  - { name: move_index_aside, type: file, operation: move_aside, path: "${checks.index.items[0].path}" }
  - name: messages
    type: command
    when: checks.segments.count > 0
    argv: [grep, -achxF, "<Obj:1:msg:1:", "${checks.segments.items.map(s, s.path)}"]
  - name: queue
    type: value
    when: checks.segments.count > 0
    values:
      name: checks.index.items[0].queue
      count: string(sum(steps.messages.stdout.words().map(n, int(n))))
      bytes: string(sum(checks.segments.items.map(s, s.bytes)))
      first: string(checks.segments.items[0].number)
      last: string(checks.segments.items[checks.segments.count - 1].number)
      end: string(checks.segments.items[checks.segments.count - 1].bytes)
  # The queue's totals, its write position and its read position. A field is +NAME:TYPE:LENGTH:VALUE:.
  - name: write_index
    type: file
    when: checks.segments.count > 0
    operation: write
    path: ${checks.index.items[0].path}
    owner: ${checks.index.items[0].owner}
    mode: "0600"
    content: |
      <OPB:1:qqueue:1:
      +iQueueSize:2:${size(steps.queue.count)}:${steps.queue.count}:
      +tVars.disk.sizeOnDisk:2:${size(steps.queue.bytes)}:${steps.queue.bytes}:
      >End
      .
      <Obj:1:strm:1:
      +iCurrFNum:2:${size(steps.queue.last)}:${steps.queue.last}:
      +pszFName:1:${size(steps.queue.name)}:${steps.queue.name}:
      +iMaxFiles:2:8:10000000:
      +bDeleteOnClose:2:1:0:
      +sType:2:1:1:
      +tOperationsMode:2:1:2:
      +tOpenMode:2:3:384:
      +iCurrOffs:2:${size(steps.queue.end)}:${steps.queue.end}:
      +inode:2:1:0:
      +strtOffs:2:1:0:
      +bPrevWasNL:2:1:0:
      >End
      .
      <Obj:1:strm:1:
      +iCurrFNum:2:${size(steps.queue.first)}:${steps.queue.first}:
      +pszFName:1:${size(steps.queue.name)}:${steps.queue.name}:
      +iMaxFiles:2:8:10000000:
      +bDeleteOnClose:2:1:1:
      +sType:2:1:1:
      +tOperationsMode:2:1:1:
      +tOpenMode:2:3:384:
      +iCurrOffs:2:1:0:
      +inode:2:1:0:
      +strtOffs:2:1:0:
      +bPrevWasNL:2:1:0:
      >End
      .
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - use: check_passes
    fail_action: escalate
    reason: "rsyslog now works on the queue, so the old index must not return."

rollback:
  - { name: start_again, type: service, operation: start, undoes: stop, timeout: 60s }

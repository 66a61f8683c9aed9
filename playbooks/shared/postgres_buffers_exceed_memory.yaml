summary: ALTER SYSTEM has set `shared_buffers` to more than the host's memory and swap.
steps:
  - name: buffers_exceed_memory
    type: inspect
    when: has(service.data_dir)
    source: lines
    path: [/proc/meminfo, "${service.data_dir}/postgresql.auto.conf"]
    pattern: ^(MemTotal:|SwapTotal:|shared_buffers =)[ ']*(\d+) ?([kMGT]B|)'?$
    # In KiB. The host's memory counts as negative, and a setting without a unit is in blocks of 8 KiB.
    select: >-
      int(item.groups[1]) * (item.path == '/proc/meminfo' ? -1 : 1) *
      {'': 8, 'kB': 1, 'MB': 1024, 'GB': 1048576, 'TB': 1073741824}[item.groups[2]]
    expect: result.count == 3 && sum(result.items) > 0
    fail_action: escalate
    reason: If it would fit once other programs used less, an operator must decide which of them gets the memory.

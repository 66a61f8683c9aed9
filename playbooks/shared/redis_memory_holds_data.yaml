summary: Rule out a Redis server whose memory is taken by the buffers of its clients.
steps:
  - name: memory_holds_data
    type: redis_command
    argv: [INFO, memory]
    expect: >-
      result.info.mem_clients_normal >=
      (result.info.maxmemory > 0 ? result.info.maxmemory / 4 : max([result.info.used_memory / 2, 67108864]))
      ? false : null

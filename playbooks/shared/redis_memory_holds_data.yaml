summary: Rule out a Redis server whose memory is taken by clients' buffers, as `redis_client_buffers` defines it.
steps:
  - name: memory_holds_data
    type: redis_command
    argv: [INFO, memory]
    expect: >-
      result.info.mem_clients_normal >=
      (result.info.maxmemory > 0 ? result.info.maxmemory / 4 : max([result.info.used_memory / 2, 67108864]))
      ? false : null

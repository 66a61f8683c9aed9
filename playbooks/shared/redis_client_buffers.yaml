summary: Check whether clients' buffers take a quarter of `maxmemory`, or else 64 MiB and half of the memory.
parameters:
  large: { type: boolean, description: The expected answer. }
steps:
  - name: client_buffers
    type: redis_command
    argv: [INFO, memory]
    expect: >-
      with.large == (result.info.mem_clients_normal >=
      (result.info.maxmemory > 0 ? result.info.maxmemory / 4 : max([result.info.used_memory / 2, 67108864])))

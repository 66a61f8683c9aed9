summary: Verify that Redis stores a key, which expires after 1 s.
steps:
  - name: redis_accepts_writes
    type: redis_command
    writes: true
    argv: [SET, "hale:write-probe", "1", PX, "1000"]
    timeout: 3s
    retries: 5
    retry_delay: 500ms
    hold: 2s

metadata:
  name: swap_used_up_restart
  version: "2.0.0"
  alias_of: memory_used_up_restart
  replace_diagnose: true
  summary: Restart the service that holds most of the host's swap.
  description: >
    Swap is used up by one service while memory is still available: swap percent is high, a service that
    leaks was swapped out and holds most of the swap, and the next peak would find neither swap nor memory.
    Restarts the service that holds the swap, where it is one that may be restarted.
  tags: [memory, swap, leak, restart]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - a database that was swapped out
    - many processes share the swap
  signature:
    series:
      - { metric: system.swap_percent, direction: above }
    logs:
      - "swap (space )?(is )?(low|short|exhausted|used up|nearly gone|full)"
      - "swap (WARNING|CRITICAL)"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_status.5.html

parameters:
  resource: { default: swap }

diagnose:
  - name: swap_is_nearly_full
    type: metric_check
    measures: true
    recheck: true
    series: system.swap_percent
    condition: value > 80.0
  - name: memory_is_neither_low_nor_free
    type: metric_check
    series: system.memory_percent
    condition: value >= 50.0 && value <= 80.0
  - name: one_process_holds_most_swap
    type: inspect
    source: lines
    path: /proc/[0-9]*/status
    pattern: '^VmSwap:\s+[1-9]'
    select: int(item.text.words()[1])
    limit: 5000
    expect: result.count > 0 && max(result.items) * 2 > sum(result.items)
    timeout: 3500ms

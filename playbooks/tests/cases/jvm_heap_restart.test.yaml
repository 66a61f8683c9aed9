defaults:
  service: { name: shop, unit: shop.service, java_main: com.example.Shop }
  facts:
    service: { can_restart: true }
    unit: { name: shop.service, is_active: true, is_changing: false }
    cause: { kind: erroring }
    log: { lines: ["java.lang.OutOfMemoryError: Java heap space"] }
  results: { a_jvm_runs: { count: 1 } }

cases:
  - name: records a histogram before it restarts
    expect:
      outcome: runs
      steps: [record_histogram, restart]
      actions: { record_histogram: jcmd com.example.Shop GC.class_histogram }

  - name: leaves a service alone whose heap is full and that responds
    facts: { cause: { kind: none }, log: { lines: [] } }
    expect: { outcome: declines, because: heap_ran_out_or_service_hangs }

  - name: does not restart for a limit on threads
    facts: { log: { lines: ["java.lang.OutOfMemoryError: unable to create native thread"] } }
    expect: { outcome: declines, because: heap_ran_out_or_service_hangs }

defaults:
  service: { name: shop, unit: shop.service }
  facts: { process: { main_pid: 410, stopped: [410] } }

cases:
  - name: resumes all processes of the unit
    expect:
      outcome: runs
      steps: [resume_unit]
      actions: { resume_unit: "--signal=CONT --kill-who=all -- shop.service" }

  - name: resumes the process of a PID file
    service: { unit: null, pid_file: /run/shop.pid }
    expect: { outcome: runs, steps: [resume_process] }

  - name: does not resume it while its files are copied
    results: { no_copy_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_copy_is_running }

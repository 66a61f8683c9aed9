defaults:
  service: { name: rabbitmq }
  incident:
    events:
      - kind: check_failed
        message: "120 messages wait in the queue"
        fields: { check: backlog, output: "120 messages wait in the queue" }
  facts: { process: { stopped: [], stopped_clients: [worker.service] } }

cases:
  - name: resumes the stopped client and not the broker
    expect: { outcome: runs, steps: [resume], actions: { resume: "--signal=CONT --kill-who=all -- worker.service" } }

  - name: does not choose among several paused clients
    facts: { process: { stopped_clients: [worker.service, mailer.service] } }
    expect: { outcome: declines, because: exactly_one_client_is_stopped }

  - name: does not resume it while files are copied
    results: { no_copy_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_copy_is_running }

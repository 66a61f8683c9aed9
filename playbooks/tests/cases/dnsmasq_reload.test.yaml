defaults:
  service: { name: dnsmasq, unit: dnsmasq.service }
  incident:
    events:
      - kind: check_failed
        message: expected 10.0.0.8 but got 10.0.0.7
        fields: { check: wiki-address, output: expected 10.0.0.8 but got 10.0.0.7 }
  facts:
    service: { names: [dnsmasq], is_running: true }
    process: { name: dnsmasq, main_pid: 321 }
    dns: { responds: true }

cases:
  - name: signals the daemon if it gives an outdated answer
    expect: { outcome: runs, steps: [reload], actions: { reload: "321" } }

  - name: keeps the cache if lookups only time out
    incident:
      events:
        - kind: check_failed
          message: no response from the upstream server
          fields: { check: wiki-address, output: no response from the upstream server }
    expect: { outcome: declines, because: check_reports_wrong_answer }

  - name: does not send SIGHUP to a wrapper, which would exit
    facts: { process: { name: start.sh } }
    expect: { outcome: declines, because: still_responds }

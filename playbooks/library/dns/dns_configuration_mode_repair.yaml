metadata:
  name: dns_configuration_mode_repair
  version: "1.0.0"
  description: >
    Services that do not run as root find no host by its name any more, while root does: "Temporary failure in
    name resolution", "getaddrinfo EAI_AGAIN", "Name or service not known", and the resolver is well. /etc/resolv.conf, /etc/hosts or
    /etc/nsswitch.conf was written with a strict umask and only root may read it. Lets everybody
    read these files again, as on every host; nothing in them is changed and nothing is restarted.
  tags: [dns, resolv.conf, hosts, permissions, chmod]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the name server does not answer
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "temporary failure in name resolution"
      - "could not resolve host"
      - "name or service not known"
      - "EAI_AGAIN|ENOTFOUND"
      - "/etc/(resolv\\.conf|hosts|nsswitch\\.conf).*permission denied"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man5/resolv.conf.5.html
    - https://man7.org/linux/man-pages/man5/nsswitch.conf.5.html

diagnose:
  - name: not_all_may_read_one
    measures: true
    type: command
    argv: [find, -L, /etc/resolv.conf, /etc/hosts, /etc/nsswitch.conf, -maxdepth, "0", -type, f, "!", -perm, "-444", -print]
    expect_exit: [0, 1]
    expect: result.stdout != ''
  - name: names_are_not_found
    type: condition
    condition: >-
      incident.events.exists(e, e.message.matches('(?i)(name resolution|resolve (host|the host|hostname)|name or service
      not known|EAI_AGAIN|ENOTFOUND|no such host|unknown ?host|/etc/(resolv[.]conf|hosts|nsswitch[.]conf))'))

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: still_not_all_may_read_one
    type: command
    argv: [find, -L, /etc/resolv.conf, /etc/hosts, /etc/nsswitch.conf, -maxdepth, "0", -type, f, "!", -perm, "-444", -print]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 5
    reason: Where everybody may read them, names are missing for another reason.

steps:
  - name: let_everybody_read_them
    type: command
    argv: [find, -L, /etc/resolv.conf, /etc/hosts, /etc/nsswitch.conf, -maxdepth, "0", -type, f, "!", -perm, "-444", -exec, chmod, a+r, "{}", +]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: everybody_may_read_them
    type: command
    argv: [find, -L, /etc/resolv.conf, /etc/hosts, /etc/nsswitch.conf, -maxdepth, "0", -type, f, "!", -perm, "-444", -print]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 5
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: On every host everybody may read these files; they hold no secret.

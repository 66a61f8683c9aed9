metadata:
  name: cert_renewal_job_run
  version: "2.0.0"
  summary: Run an overdue certificate renewal job, start its timer again, and reload the server.
  description: >
    Clients are told "certificate has expired", no renewed certificate is on disk, and the host has a job that renews
    certificates which did not run: its timer was stopped, or the host was off at that hour. Runs the job once, lets the
    server read the new certificate, and starts the timer again.
  tags: [tls, certificate, expired, renewal, timer, overdue]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [certificate is revoked, the renewal job has failed]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.value, direction: below }
      - { metric: probe_ssl_earliest_cert_expiry, direction: below }
    logs:
      - "certificate .*(has expired|will expire|expires|expired)"
      - "certificate.?verify.?failed"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://eff-certbot.readthedocs.io/en/stable/using.html#automated-renewals
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.timer.html

parameters:
  places:
    type: text_list
    description: The directories to search for a certificate that was renewed already.
    from: "[service.certificate_dir]"
    default: [/etc, /opt, /srv, /usr/local]
  its_name: { obsolete: true }
  only_one: { obsolete: true }
  health_check: { obsolete: true }
  no_authority: { obsolete: true }
  lasting: { obsolete: true }

target: { certificate_places: "${params.places}" }

diagnose:
  - { use: certificate_renewal_jobs, name: host_has_renewal_job, timeout: 3500ms }
  - { name: no_renew_command, type: condition, condition: "!has(service.renew_command)" }
  - name: no_renewal_is_on_disk
    type: condition
    when: has(service.unit)
    condition: facts.?certificate.?on_disk.?is_served.orValue(true) || facts.certificate.on_disk.days_left < 1
    reason: If one is, the server only needs a reload.

pre_execution_checks:
  - use: severity_warrants_action
  - { name: not_recurring, type: condition, condition: incident.recurrence < 4, fail_action: escalate }
  - name: reported_by_check
    type: condition
    condition: >-
      incident.events.exists(e, e.kind == 'health_check_failed' && e.fields.cause == 'certificate_expired' ||
      e.kind == 'check_failed' && e.message.matches('(?i)certificate'))
    fail_action: escalate
    reason: Without a check, nothing would show whether the remediation worked.
  - { use: certificate_renewal_jobs, name: jobs, fail_action: escalate }
  - name: job
    type: value
    values:
      unit: checks.jobs.items[0]
      timer: result.unit.replace('.service', '.timer')
    expect: size(checks.jobs.items.distinct()) == 1
    fail_action: escalate
    reason: With several jobs, an operator must choose the one for this certificate.
  - name: job_is_idle
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,UnitFileState", --, "${checks.job.unit}"]
    expect: >-
      result.stdout.contains('Type=oneshot') && result.stdout.matches('ActiveState=(inactive|failed)') &&
      !result.stdout.contains('UnitFileState=masked')
    fail_action: escalate
  - name: job_was_not_broken_by_a_change
    type: systemd_unit
    unit: ${checks.job.unit}
    expect: result.active_state != 'failed' || result.changed_config_file == ''
    fail_action: escalate
  - name: timer
    type: command
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${checks.job.timer}"]
    expect: "!result.stdout.matches('UnitFileState=(disabled|masked)') || result.stdout.contains('ActiveState=active')"
    fail_action: escalate
    reason: If the timer was disabled, the certificates may now come from elsewhere.
  - name: job_log
    type: journal
    unit: ${checks.job.unit}
    since: 48h
    limit: 30
    expect: "!result.lines.exists(l, l.matches('(?i)rate.?limit|retry.?after|too many|unauthorized|forbidden'))"
    fail_action: escalate
    reason: The certificate authority refused the job, and another request would extend a rate limit.
  - name: no_permanent_error
    type: condition
    condition: >-
      !checks.job_log.lines.exists(l, l.matches(
      '(?i)permission denied|(account .*|command )(not found|deactivated)|syntax error|unknown (option|arg)|no space'))
    fail_action: escalate

steps:
  - { name: run_job, type: systemd_unit, unit: "${checks.job.unit}", operation: start, timeout: 5m }
  - name: start_timer
    type: systemd_unit
    when: checks.timer.stdout.contains('ActiveState=inactive') && checks.timer.stdout.contains('UnitFileState=enabled')
    unit: ${checks.job.timer}
    operation: start
  - { name: reload, type: service, when: "facts.?unit.?can_reload.orValue(false)", operation: reload, timeout: 60s }

verification:
  - use: check_passes
  - use: health_check_recovers

no_rollback_reason: An issued certificate cannot be returned, and the previous one has expired.

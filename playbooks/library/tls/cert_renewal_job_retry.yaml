metadata:
  name: cert_renewal_job_retry
  version: "1.0.0"
  description: >
    The job that renews TLS certificates has failed, and a certificate has expired or will soon: "systemd
    unit certbot.service failed", "renew-certificates.service failed", an ACME client could not reach its
    authority. What made it fail may have passed, so that the job is run once more; its client renews only
    what is due.
  tags: [tls, certificate, renewal, certbot, acme, timer]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the authority refuses further requests for a while
    - the key or the account is wrong
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit \\S*(certbot|acme|lego|dehydrated|letsencrypt|renew|cert)\\S* failed"
      - "(renewal|renew) .*(failed|error)"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://eff-certbot.readthedocs.io/en/stable/using.html#automated-renewals
    - https://letsencrypt.org/docs/rate-limits/

parameters:
  unit:
    type: text
    description: The unit of the job.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  lasting:
    type: text
    description: A regular expression over what a job says that would fail again in the same way, or must not run yet.
    default: >-
      (?i)(rate.?limit|too many (failed |new )?(authori[sz]ations|certificates|registrations|orders|requests)|retry.?after|unauthorized|forbidden|permission
      denied|account .*(not found|deactivated)|command not found|syntax error|unknown (option|argument)|no space left)

diagnose:
  - name: its_name_says_that_it_renews_certificates
    type: condition
    condition: >-
      params.unit.matches('(?i)(^|[^a-z])(certbot|acme([.]sh|-client)?|lego|dehydrated|letsencrypt|getssl|simp_le)([^a-z]|$)') ||
      params.unit.matches('(?i)(renew[^.]*(cert|tls|ssl)|(cert|tls|ssl)[^.]*renew)')
  - name: a_job_has_failed
    measures: true
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,Transient", --, "${params.unit}"]
    expect: result.stdout.contains('Type=oneshot') && result.stdout.contains('ActiveState=failed') && result.stdout.contains('Transient=no')
  - name: what_it_said_may_have_passed
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=30, --reverse, --since=-2d, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches(params.lasting)"
    timeout: 3500ms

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
  - name: how_it_failed
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'failed' && result.changed_config_file == ''
    fail_action: escalate
    reason: Who runs again needs no help, and whose settings somebody has just changed may fail for them.
  - name: it_was_not_refused
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=30, --reverse, --since=-2d, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches(params.lasting)"
    timeout_seconds: 10
    fail_action: escalate
    reason: An authority counts what it refuses, and whoever comes back too early waits longer.
  - name: it_is_no_loop
    type: condition
    condition: incident.recurrence < 4
    fail_action: escalate
    reason: What fails day after day is not mended by another run.

steps:
  - name: run_it_again
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    timeout: 5m
    fail_action: escalate

verification:
  - name: it_ended_well
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state != 'failed' && result.result == 'success'
    hold: 1s

no_rollback_reason: A certificate that was renewed is used from then on; one that was not is as it was.

metadata:
  name: certificate_job_run
  version: "1.1.0"
  summary: Run a certificate's renewal job, because its timer comes too late.
  description: >
    A certificate in a service's settings is about to expire, before the timer of the job that renews it is due.
    Runs that job ahead of its schedule, at most once a day. `certificate_reload` follows if it is needed.
  tags: [tls, certificate, renewal]
  ranked: false
  impact: routine
  idempotent: true
  proof: proven
  max_route: execute
  scope: host
  max_duration: 15m
  references:
    - https://letsencrypt.org/docs/rate-limits/

diagnose:
  - name: has_a_job
    type: condition
    measures: true
    timeout: 7s
    condition: >-
      has(facts.renewal) && facts.renewal.is_job_due && !has(facts.renewal.hazard)
    reason: No certificate expires before the timer of an idle job that renews it, or a reload would do more.

pre_execution_checks:
  - name: is_still_due
    type: condition
    condition: >-
      has(facts.renewal) && facts.renewal.is_job_due && !has(facts.renewal.hazard)
    reason: The job has run meanwhile.
  - { name: job, type: value, values: { unit: facts.renewal.job, file: facts.renewal.expiring } }

steps:
  - { name: run_job, type: systemd_unit, unit: "${checks.job.unit}", operation: start, timeout: 10m }

verification:
  - name: is_renewed
    type: condition
    condition: has(facts.renewal) && facts.renewal.?expiring.orValue('') != checks.job.file
    retries: 15
    retry_delay: 2s
    reason: The job has not renewed the certificate.
  - use: service_is_healthy

no_rollback_reason: An issued certificate cannot be returned.

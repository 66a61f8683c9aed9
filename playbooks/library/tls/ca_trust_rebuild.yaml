metadata:
  name: ca_trust_rebuild
  version: "1.1.0"
  description: >
    Programs do not trust the house's own certificate authority any more: "certificate verify failed: unable
    to get local issuer certificate", "x509: certificate signed by unknown authority", "self-signed
    certificate in certificate chain", TLS to an internal host fails although its certificate is good. The
    authority still lies among the host's local ones, but the bundle that programs read was put back from an image
    or a package without it. Or the bundle itself is gone, empty or cut off, "error setting certificate file:
    /etc/ssl/certs/ca-certificates.crt", and no TLS client on the host works. Builds the bundle anew from what the
    host was told to trust.
  tags: [tls, ca, trust, bundle, certificate]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - certificate has expired
    - certificate is revoked
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "unable to get (local )?issuer certificate"
      - "certificate signed by unknown authority"
      - "self[- ]signed certificate in certificate chain"
      - "certificate.?verify.?failed"
      - "(unknown ca|PKIX path building failed)"
      - "error setting certificate (file|verify locations)"
      - "(no certificate or crl found|trustAnchors parameter must be non-empty|problem with the SSL CA cert)"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://manpages.debian.org/update-ca-certificates

parameters:
  is_cut_off:
    type: text
    description: An awk program that ends with 0 if a bundle holds no certificate, or ends within one.
    default: "/^-----BEGIN / { begun++ } /^-----END / { ended++ } END { exit begun && begun == ended }"

diagnose:
  - name: one_that_is_to_be_trusted_is_not
    measures: true
    type: command
    argv: [find, -L, /etc/ssl/certs/ca-certificates.crt, /usr/local/share/ca-certificates, -type, f, "(", -path, /etc/ssl/certs/ca-certificates.crt,
      -exec, awk, "${params.is_cut_off}", "{}", ";", -printf, "cut off %p\\n", -quit, ")", -o,
      -type, f, -path, "/usr/local/*", -name, "*.crt", -size, -64k, "!", -exec, openssl, verify, -CAfile, /etc/ssl/certs/ca-certificates.crt, "{}", ";", -exec, openssl, x509, -noout, -checkend, "0", -in, "{}", ";", -printf, "untrusted %p\\n", -quit]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.matches('(?m)^(untrusted|cut off) /') ||
      result.stderr.matches('/etc/ssl/certs/ca-certificates[.]crt[^/]{0,5}: No such file')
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
  - name: its_builder_is_here
    type: command
    argv: [test, -x, /usr/sbin/update-ca-certificates]
    timeout_seconds: 5
    fail_action: escalate
  - name: one_is_missing_in_the_bundle
    type: command
    argv: [find, -L, /etc/ssl/certs/ca-certificates.crt, /usr/local/share/ca-certificates, -type, f, "(", -path, /etc/ssl/certs/ca-certificates.crt,
      -exec, awk, "${params.is_cut_off}", "{}", ";", -printf, "cut off %p\\n", -quit, ")", -o,
      -type, f, -path, "/usr/local/*", -name, "*.crt", -size, -64k, "!", -exec, openssl, verify, -CAfile, /etc/ssl/certs/ca-certificates.crt, "{}", ";", -exec, openssl, x509, -noout, -checkend, "0", -in, "{}", ";", -printf, "untrusted %p\\n", -quit]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.matches('(?m)^(untrusted|cut off) /') ||
      result.stderr.matches('/etc/ssl/certs/ca-certificates[.]crt[^/]{0,5}: No such file')
    timeout_seconds: 30
    reason: Where the bundle has all of them, the other end shows a certificate of somebody else.
  - name: only_root_said_whom_to_trust
    type: command
    argv: [find, /usr/local/share/ca-certificates, "(", "!", -user, root, -o, "!", -type, l, -perm, /022, ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: What anybody else can write there is not to be trusted by the whole host.

steps:
  - name: keep_the_former_one
    type: command
    argv: [cp, --archive, --backup=numbered, /etc/ssl/certs/ca-certificates.crt, /var/backups/ca-certificates.crt]
    expect_exit: [0, 1]
    timeout_seconds: 10
  - name: build_the_bundle
    type: command
    argv: [update-ca-certificates]
    timeout: 2m
    fail_action: escalate

verification:
  - name: all_of_them_are_trusted
    type: command
    argv: [find, -L, /etc/ssl/certs/ca-certificates.crt, /usr/local/share/ca-certificates, -type, f, "(", -path, /etc/ssl/certs/ca-certificates.crt,
      -exec, awk, "${params.is_cut_off}", "{}", ";", -printf, "cut off %p\\n", -quit, ")", -o,
      -type, f, -path, "/usr/local/*", -name, "*.crt", -size, -64k, "!", -exec, openssl, verify, -CAfile, /etc/ssl/certs/ca-certificates.crt, "{}", ";", -exec, openssl, x509, -noout, -checkend, "0", -in, "{}", ";", -printf, "untrusted %p\\n", -quit]
    expect_exit: [0, 1]
    expect: >-
      !result.stdout.matches('(?m)^(untrusted|cut off) /') &&
      !result.stderr.matches('/etc/ssl/certs/ca-certificates[.]crt[^/]{0,5}: No such file')
    timeout_seconds: 30
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
    reason: What read the old bundle as it started has to be restarted by a person.

no_rollback_reason: The bundle is made of what the host was told to trust, and of nothing else.

metadata:
  name: ca_trust_rebuild
  version: "2.0.0"
  requires: [update-ca-certificates]
  summary: Rebuild the host's bundle of trusted CAs with update-ca-certificates.
  description: >
    Programs do not trust the house's own certificate authority any more: "certificate verify failed: unable to get
    local issuer certificate", "x509: certificate signed by unknown authority", "self-signed certificate in certificate
    chain", TLS to an internal host fails although its certificate is good. The authority still lies among the host's
    local ones, but the bundle that programs read was put back from an image or a package without it. Or the bundle
    itself is gone, empty or cut off, "error setting certificate file: /etc/ssl/certs/ca-certificates.crt", and no TLS
    client on the host works. Builds the bundle anew from what the host was told to trust.
  tags: [tls, ca, trust, bundle, certificate]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [certificate has expired, certificate is revoked]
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
  is_cut_off: { obsolete: true }

diagnose:
  - { use: ca_bundle_is_damaged, measures: true, timeout: 3500ms }

pre_execution_checks:
  - use: severity_warrants_action
  - use: ca_bundle_is_damaged
    name: still_damaged
    reason: With an intact bundle, the peer's certificate comes from a CA that this host was never told to trust.
  - name: only_root_adds_local_cas
    type: inspect
    source: files
    path: /usr/local/share/ca-certificates
    depth: 8
    where: item.uid != 0 || item.type != 'link' && !item.permissions.matches('^....-..-.$')
    select: item.path
    expect: result.count == 0
    fail_action: escalate
    reason: The whole host would trust a CA that another user can place there.
  - { name: bundle, type: inspect, source: files, path: /etc/ssl/certs/ca-certificates.crt, select: item.path }

steps:
  - name: back_up_bundle
    type: command
    when: checks.bundle.count == 1
    argv: [cp, --archive, --backup=numbered, /etc/ssl/certs/ca-certificates.crt, /var/backups/ca-certificates.crt]
  - { name: rebuild_bundle, type: command, argv: [update-ca-certificates], timeout: 2m }

verification:
  - { use: ca_bundle_is_damaged, name: bundle_is_intact, with: { damaged: false } }
  - use: health_check_recovers
    fail_action: escalate
    reason: The new bundle is correct. A service that loaded the old one at its start needs a restart.

rollback:
  - name: restore_bundle
    type: command
    when: checks.bundle.count == 1
    argv: [cp, --archive, /var/backups/ca-certificates.crt, /etc/ssl/certs/ca-certificates.crt]
    undoes: rebuild_bundle

metadata:
  name: haproxy_bundle_key_join
  version: "2.0.0"
  ranked: false
  summary: Add the matching private key to a certificate file that lacks it, and start HAProxy.
  description: >
    HAProxy is down and does not start since its certificate was renewed: "No Private Key found in
    '/etc/haproxy/certs/shop.pem.key'", "inconsistencies between private key and certificate loaded",
    "unable to load SSL private key from file", "systemd unit haproxy.service failed: result exit-code",
    its health check gets "connection refused". Only the certificate was copied to the file that HAProxy reads,
    and its private key was forgotten, or is still that of the former certificate. Looks for the key that belongs
    to the certificate, puts both into that one file, and starts HAProxy.
  tags: [haproxy, tls, certificate, private key, pem, bundle, renewal]
  impact: change
  idempotent: true
  services: [haproxy]
  not_when:
    - permission denied
    - unknown keyword
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, unit: haproxy.service, result: exit-code }
    logs:
      - "no private key found in"
      - "inconsistencies between private key and certificate"
      - "unable to load (SSL )?private key"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.haproxy.org/2.6/configuration.html#5.1-crt

parameters:
  unit:
    type: text
    description: HAProxy's unit.
    from: service.unit
    default: haproxy.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  configuration:
    type: text
    description: The configuration file or directory.
    from: service.haproxy_conf
    default: /etc/haproxy/haproxy.cfg
    pattern: "/[A-Za-z0-9_./@-]+"
  places:
    type: text_list
    description: The files and directories to search for the private key.
    from: "has(service.certificate_key) ? [service.certificate_key] : ['/etc']"
    default: [/etc]
  file_without_its_key: { obsolete: true }
  key_of_it: { obsolete: true }
  both: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: key_is_missing
    type: service
    operation: test_config
    argv: [haproxy, -c, -f, "${params.configuration}"]
    expect: "!result.valid && result.output.matches('No Private Key found in|inconsistencies between private key')"
    timeout: 3500ms
  - name: has_failed
    type: condition
    condition: facts.unit.is_failed || facts.unit.sub_state.startsWith('auto-restart')

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_still_down
    type: condition
    condition: facts.unit.is_failed || facts.unit.sub_state.startsWith('auto-restart')
    retries: 3
    reason: A running HAProxy has its certificate and key in memory.
  - { name: may_start, type: systemd_unit, unit: "${params.unit}", operation: may_start, fail_action: escalate }
  - name: test
    type: service
    operation: test_config
    argv: [haproxy, -c, -f, "${params.configuration}"]
    expect: "!result.valid"
  - name: bundle
    type: value
    values:
      alerts: checks.test.output.captures('.ALERT.*').filter(line, !line.contains(' found in configuration'))
      missing: checks.test.output.captures("No Private Key found in '([^' ]+?)(?:[.]key)?'")
      wrong: checks.test.output.captures("between private key and certificate loaded '([^' ]+)'")
      files: result.missing + result.wrong
      path: result.files[0]
    expect: size(result.files) == size(result.alerts) && size(result.files.distinct()) == 1
    fail_action: escalate
    reason: The configuration has other errors, or more than one file lacks its key.
  - name: only_haproxy_reads_it
    type: inspect
    source: files
    path: ${checks.bundle.path}
    where: >-
      item.type == 'file' && item.uid == 0 && item.links == 1 && item.real_path == item.path &&
      item.path.startsWith(item.mode.endsWith('00') ? '/etc/' : '/etc/haproxy/')
    expect: result.count == 1
    fail_action: escalate
    reason: Only root may read the file once it contains the key, which could break another program that uses it.
  - { use: only_root_controls_path, with: { path: "${checks.bundle.path}" } }
  - use: certificate_key_is_found
    with: { certificate: "${checks.bundle.path}", places: "${params.places}" }

steps:
  - name: create_backup_directory
    type: file
    operation: directory
    path: ${checks.bundle.path.dirname()}/.replaced
    mode: "0700"
    reason: HAProxy loads every file of a certificate directory, but ignores subdirectories.
  - name: back_up
    type: file
    operation: move_aside
    path: ${checks.bundle.path}
    to: ${checks.bundle.path.dirname()}/.replaced
  - name: join
    type: file
    operation: copy
    path: ${checks.bundle.path}
    # HAProxy uses the first key in the file, so a former key in it has no effect.
    source: ["${checks.key.paths[0]}", "${steps.back_up.moved_to}"]
    owner: root:root
    mode: "0600"
    validate: [haproxy, -c, -q, -f, "${params.configuration}"]
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - use: service_is_healthy

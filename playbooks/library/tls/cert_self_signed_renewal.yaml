metadata:
  name: cert_self_signed_renewal
  version: "1.2.0"
  description: >
    The self-signed TLS certificate of an internal site has expired: "certificate has expired", "SSL certificate problem",
    and neither an authority nor a renewal job stands behind it that could send a new one. Signs it again with its own
    key, for the same names, has nginx or Apache read it, and watches until the check that told is content.
  tags: [tls, ssl, certificate, self-signed, expired, renewal]
  impact: change
  requires: [openssl >= 3.0]
  idempotent: true
  proof: proven
  services: []
  not_when:
    - certificate is revoked
    - unable to get local issuer certificate
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "certificate .*(has expired|expired)"
      - "certificate.?verify.?failed.*expired"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.openssl.org/3.0/man1/openssl-x509/

parameters:
  places:
    type: text_list
    description: Where the server's certificates are.
    from: >-
      service.?unit.orValue('').startsWith('nginx') ? ['/etc/nginx', '/etc/ssl'] :
      service.?unit.orValue('').startsWith('apache2') ? ['/etc/apache2', '/etc/ssl'] :
      service.?unit.orValue('').startsWith('httpd') ? ['/etc/httpd', '/etc/pki/tls'] : []
    default: []
  its_configuration:
    type: text_list
    description: Where the server's configuration is, which names its certificates.
    from: >-
      service.?unit.orValue('').startsWith('nginx') ? ['/etc/nginx'] :
      service.?unit.orValue('').startsWith('apache2') ? ['/etc/apache2'] :
      service.?unit.orValue('').startsWith('httpd') ? ['/etc/httpd'] : []
    default: []
  config_test:
    type: text_list
    description: The software's own test of its configuration, without a shell.
    from: >-
      service.?unit.orValue('').startsWith('nginx') ? ['nginx', '-t', '-q', '-c', service.?nginx_conf.orValue('/etc/nginx/nginx.conf')] :
      service.?unit.orValue('').startsWith('apache2') ? ['apachectl', 'configtest'] : ['httpd', '-t']
    default: []
  expired_and_self_signed:
    type: text_list
    description: What find is told to find certificates that have expired and that only their own key vouches for. What
      openssl says of one ends with `OK`.
    default: [-type, f, -user, root, -links, "1", "!", -perm, /022, -size, -64k, "(", -name, "*.pem", -o, -name, "*.crt", -o, -name, "*.cer", ")",
      "!", -exec, grep, -q, "PRIVATE KEY", "{}", ";", -exec, openssl, x509, -noout, -in, "{}", ";",
      "!", -exec, openssl, x509, -noout, -checkend, "0", -in, "{}", ";",
      -exec, openssl, verify, -no_check_time, -no-CApath, -no-CAstore, -CAfile, "{}", "{}", ";"]
  health_check:
    type: text
    description: The health check over TLS that told of a certificate that has expired, if one did.
    from: >-
      incident.events.exists(e, e.kind == 'health_check_failed' && e.fields.cause == 'certificate_expired') ?
      incident.events.filter(e, e.kind == 'health_check_failed' && e.fields.cause == 'certificate_expired')[0].origin : 'none'
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  days:
    type: integer
    description: How long the new one is good. Browsers refuse more than 398 days.
    default: 365
    min: 7
    max: 398

diagnose:
  - name: an_expired_one_was_signed_by_itself
    measures: true
    type: command
    when: params.places != []
    argv: [find, "${params.places}", -maxdepth, "3", "(", -type, d, "(", "!", -user, root, -o, -perm, /022, ")", -prune, ")", -o, "!", -path, "/etc/ssl/certs/*", "${params.expired_and_self_signed}", -quit]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?m)^/.*: OK$')"
    timeout: 3500ms
  - name: nothing_else_renews_it
    type: condition
    condition: "params.places != [] && !has(service.renew_command)"
  - name: it_was_told_that_it_has_expired
    type: condition
    condition: >-
      params.health_check != 'none' || incident.events.exists(e, e.kind == 'check_failed' &&
      e.message.matches('(?i)certificate .*expired'))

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
  - name: it_is_a_known_server
    type: condition
    condition: params.places != [] && has(service.unit) && !has(service.renew_command)
    fail_action: escalate
  - name: a_check_will_tell_whether_it_helped
    type: condition
    condition: >-
      params.health_check != 'none' || incident.events.exists(e, e.kind == 'check_failed' &&
      e.message.matches('(?i)certificate .*expired'))
    fail_action: escalate
  - name: candidates
    type: command
    argv: [find, "${params.places}", -maxdepth, "3", "(", -type, d, "(", "!", -user, root, -o, -perm, /022, ")", -prune, ")", -o, "!", -path, "/etc/ssl/certs/*", "${params.expired_and_self_signed}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?m)^/.*: OK$')"
    timeout_seconds: 20
    fail_action: escalate
  - name: the_certificate
    type: command
    argv: [awk, '/^\/.*: OK$/ { n++; f = $0; sub(/: OK$/, "", f) } END { if (n == 1) print f }']
    stdin: ${checks.candidates.stdout}
    expect: result.stdout.trim().matches('^/etc/[A-Za-z0-9_./@-]+$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Of several a person has to say which one is meant.
  - name: it_stands_alone
    type: command
    argv: [grep, -c, "BEGIN CERTIFICATE", "${checks.the_certificate.stdout.trim()}"]
    expect: result.stdout.trim() == '1'
    timeout_seconds: 5
    fail_action: escalate
  - name: it_names_no_number_of_its_signer
    type: command
    argv: [openssl, x509, -noout, -text, -in, "${checks.the_certificate.stdout.trim()}"]
    expect: "result.stdout.contains('Validity') && !result.stdout.matches('(?m)^ +serial:[0-9A-F]')"
    timeout_seconds: 5
    fail_action: escalate
    reason: With a new number it would not be its own signer any more, and those who trust it would refuse it.
  - name: the_server_shows_it
    type: command
    argv: [grep, -r, -s, -h, -i, -E, '^[[:space:]]*(ssl_certificate|SSLCertificateFile)[[:space:]]', "${params.its_configuration}"]
    expect: >-
      result.stdout.contains(' ' + checks.the_certificate.stdout.trim() + ';') || result.stdout.contains(' ' + checks.the_certificate.stdout.trim() + '\n') ||
      result.stdout.endsWith(' ' + checks.the_certificate.stdout.trim())
    timeout_seconds: 10
    reason: A root that others are judged by is not what a server shows, nor is one that was left when it was replaced.
  - name: all_that_it_shows
    type: command
    argv: [awk, '{ gsub(/["\047;]/, "", $2) } !seen[$2]++ { print $2 }']
    stdin: ${checks.the_server_shows_it.stdout}
    timeout_seconds: 5
    fail_action: escalate
  - name: no_other_of_them_has_expired
    type: command
    argv: [xargs, --no-run-if-empty, "--delimiter=\\n", --max-args=1, openssl, x509, -noout, -checkend, "0", -in]
    stdin: ${checks.all_that_it_shows.stdout}
    expect_exit: [0, 123]
    expect: "result.stdout.contains('will expire') && !result.stdout.matches('(?s)will expire.*will expire') && result.stderr.trim() == ''"
    timeout_seconds: 10
    fail_action: escalate
    reason: It may have been the other one that was told of.
  - name: its_public_key
    type: command
    argv: [openssl, x509, -noout, -pubkey, -in, "${checks.the_certificate.stdout.trim()}"]
    expect: result.stdout.contains('BEGIN PUBLIC KEY')
    timeout_seconds: 5
    fail_action: escalate
  - name: keys
    type: command
    argv: [find, "${params.places}", -maxdepth, "3", "(", -type, d, "(", "!", -user, root, -o, -perm, /022, ")", -prune, ")", -o, 
      -type, f, -user, root, -links, "1", "!", -perm, /022, -size, -64k, "(", -name, "*.key", -o, -name, "*.pem", ")",
      -exec, openssl, pkey, -passin, "pass:", -pubout, -in, "{}", ";", -printf, "FILE %p\n"]
    expect_exit: [0, 1]
    expect: result.stdout.contains(checks.its_public_key.stdout.trim() + '\nFILE /')
    timeout_seconds: 20
    fail_action: escalate
    reason: Without its key nobody can sign it again, and with another one clients would meet a stranger.
  - name: its_key
    type: command
    argv: [awk, 'BEGIN { RS = "FILE "; want = ARGV[1]; ARGV[1] = "" } NR > 1 { split($0, l, "\n"); if (index(before, want)) { print l[1]; exit } } { before = $0 }',
      "${checks.its_public_key.stdout.trim()}"]
    stdin: ${checks.keys.stdout}
    expect: result.stdout.trim().matches('^/etc/[A-Za-z0-9_./@-]+$')
    timeout_seconds: 5
    fail_action: escalate
  - name: its_configuration_passes_its_own_test
    type: command
    argv: [timeout, "20", nice, "${params.config_test}"]
    timeout_seconds: 25
    fail_action: escalate
    reason: With files that are wrong it would not read the new one.
  - name: a_new_number
    type: command
    argv: [openssl, rand, -hex, "15"]
    expect: result.stdout.trim().matches('^[0-9a-f]{30}$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Browsers refuse two certificates of the same issuer and number.

steps:
  - name: keep_the_old_one
    type: command
    argv: [cp, --archive, --no-target-directory, "${checks.the_certificate.stdout.trim()}", "${checks.the_certificate.stdout.trim()}.${incident.id}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: sign_it_again
    type: command
    argv: [openssl, x509, -in, "${checks.the_certificate.stdout.trim()}.${incident.id}", -signkey, "${checks.its_key.stdout.trim()}", -passin, "pass:",
      -days, "${params.days}", -set_serial, "0x1${checks.a_new_number.stdout.trim()}", -out, "${checks.the_certificate.stdout.trim()}"]
    timeout_seconds: 10
    reason: Its names and what else it says of itself stay as they are; the file keeps its owner and mode.
  - name: it_vouches_for_itself
    type: command
    argv: [openssl, verify, -no-CApath, -no-CAstore, -CAfile, "${checks.the_certificate.stdout.trim()}", "${checks.the_certificate.stdout.trim()}"]
    timeout_seconds: 5
  - name: the_server_accepts_it
    type: command
    argv: [timeout, "20", nice, "${params.config_test}"]
    timeout_seconds: 25
  - name: let_the_server_read_it
    type: systemd_unit
    unit: ${service.unit}
    operation: reload
    timeout_seconds: 60

verification:
  - name: the_health_check_is_content
    type: metric_check
    when: params.health_check != 'none'
    series: health.up{check="${params.health_check}"}
    condition: value == 1.0
    max_age: 10m
    retries: 60
    retry_delay: 1s
  - name: the_check_is_content
    type: metric_check
    when: params.health_check == 'none'
    series: >-
      check.state{check="${incident.events.filter(e, e.kind == 'check_failed' &&
      e.message.matches('(?i)certificate .*expired'))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1s

rollback:
  - name: the_old_one_again
    type: command
    argv: [cp, --no-target-directory, "${checks.the_certificate.stdout.trim()}.${incident.id}", "${checks.the_certificate.stdout.trim()}"]
    undoes: sign_it_again
    timeout_seconds: 10
  - name: let_the_server_read_that
    type: systemd_unit
    unit: ${service.unit}
    operation: reload
    undoes: let_the_server_read_it
    timeout_seconds: 60

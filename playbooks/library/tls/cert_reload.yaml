metadata:
  name: cert_reload
  version: "1.8.0"
  description: >
    A server still shows its old TLS certificate, which has expired or soon will, although a renewed
    one is on disk already: "certificate has expired" or "expires in 2 days" is told by clients and
    checks after the renewal went through, because nobody told the server to read the file again.
    Compares what is shown with what is on disk, or finds one that was put there since the server
    last read its files, reloads the server, and checks that new connections get the new certificate.
  tags: [tls, ssl, certificate, expired, reload, renewed]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - certificate is revoked
    - certificate on disk is about to expire
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.value, direction: below }
      - { metric: "custom.certificate_*", direction: below }
      - { metric: probe_ssl_earliest_cert_expiry, direction: below }
    logs:
      - "certificate .*(has expired|will expire|expires|expired)"
      - "(serves|shows|presents) .*(old|other|outdated|stale) certificate"
      - "certificate .*(differs from|older than|not the one).*disk"
      - "certificate.?verify.?failed"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://docs.openssl.org/3.0/man1/openssl-s_client/
    - https://docs.openssl.org/3.0/man1/openssl-x509/

parameters:
  certificate:
    type: text
    description: The file of the certificate that the server is to show, in PEM, its own certificate first.
      Where it is not configured, one is looked for in `places`.
    from: service.certificate
    default: none
    pattern: "none|/[A-Za-z0-9_./@-]+"
  places:
    type: text_list
    description: Where the server's certificates are, if `certificate` is not configured.
    from: >-
      has(service.certificate_dir) ? [service.certificate_dir] :
      has(service.unit) ? ['/etc', '/opt', '/srv', '/usr/local'] : ['/etc/letsencrypt/live', '/etc/ssl/private']
    default: []
  its_configuration:
    type: text_list
    description: Where the configuration of a known server is, which names its certificates.
    from: >-
      (service.?unit.orValue('').startsWith('nginx') ? ['/etc/nginx', service.?nginx_conf.orValue('/etc/nginx')] : []) +
      (service.?unit.orValue('').startsWith('haproxy') ? ['/etc/haproxy', service.?haproxy_conf.orValue('/etc/haproxy')] : []) +
      (service.?unit.orValue('').startsWith('apache2') ? ['/etc/apache2'] : []) +
      (service.?unit.orValue('').startsWith('httpd') ? ['/etc/httpd'] : []) +
      (service.?unit.orValue('').startsWith('postfix') ? ['/etc/postfix'] : []) +
      (service.?unit.orValue('').startsWith('unbound') ? ['/etc/unbound'] : [])
    default: []
  health_check:
    type: text
    description: The health check over TLS that told of a certificate that has expired, if one did.
    from: >-
      incident.events.exists(e, e.message.matches('^health check .* fails: its certificate has expired')) ?
      incident.events.filter(e, e.message.matches('^health check .* fails: its certificate has expired'))[0].origin : 'none'
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  own_program:
    type: boolean
    description: Whether nothing is known of the service but its unit, so that its address and its certificate are looked for.
    from: >-
      !has(service.certificate) && has(service.unit) &&
      !service.unit.matches('^(nginx|haproxy|apache2|httpd|postfix|ssh|named|unbound)') && !has(service.config_test)
    default: false
  no_authority:
    type: text_list
    description: What find is told so that it leaves out certificates of authorities, which lie beside a server's own
      and last for years.
    default: ["!", "(", -regextype, posix-extended, -iregex,
      ".*/(chain|cacert|intermediate|([^/]*[-_])?(root|ca)|ca[-_](bundle|chain|certs?|root))[0-9]*[.](pem|crt|cer)",
      -o, -path, "*/ca-certificates/*", -o, -path, "/etc/ssl/certs/*", -xtype, l, ")"]
  since_its_start:
    type: text_list
    description: What find is told so that it finds only what is newer than the unit's start.
    from: "!has(service.certificate) && has(service.unit) ? ['-newer', '/run/systemd/units/invocation:' + service.unit] : []"
    default: []
  told:
    type: text
    description: What a check said of the certificate; of several ports it may name the one that is meant.
    from: >-
      incident.events.exists(e, e.message.matches('(?i)certificate')) ?
      incident.events.filter(e, e.message.matches('(?i)certificate'))[0].message : ''
    default: ""
  port_of_it:
    type: text
    description: An awk program that prints where a process listens, of several ports the one that was told of.
    default: >-
      BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { if (!index(line[i], "pid=" ARGV[2] ",")) continue;
      split(line[i], f, " "); a = f[4]; port = a; sub(/.*:/, "", port); sub(/^[*]:/, "127.0.0.1:", a); sub(/%[^:]*/, "", a);
      score = 1 + (port ~ /443$/) + 2 * (ARGV[3] ~ (":" port "([^0-9]|$)")); if (score > best) { best = score; at = a } } print at }
  same_name:
    type: text
    description: An awk program that prints the subject of a certificate if another has the same.
    default: >-
      BEGIN { if (match(ARGV[1], /subject=[^\n]*CN ?=[^\n]+/)) was = substr(ARGV[1], RSTART, RLENGTH);
      n = split(ARGV[2], is, "\n"); for (i = 1; i <= n; i++) if (was != "" && is[i] == was) { print was; exit } }
  address:
    type: text
    description: Where the server speaks TLS.
    from: service.tls_address
    default: 127.0.0.1:443
    pattern: "[A-Za-z0-9_.\\[\\]:-]+:[0-9]+"
  starttls:
    type: text_list
    description: How TLS is asked for, where the server speaks another protocol first; `starttls` of the service says it.
    from: >-
      has(service.starttls) ? ['-starttls', service.starttls] :
      service.?software.orValue('').matches('(?i)^(postgres|pgbouncer|timescale)') || service.?tls_address.orValue('').endsWith(':5432') ? ['-starttls', 'postgres'] :
      service.?software.orValue('').matches('(?i)^(mysql|mariadb|percona)') || service.?tls_address.orValue('').endsWith(':3306') ? ['-starttls', 'mysql'] :
      service.?tls_address.orValue('').matches(':(25|587)$') ? ['-starttls', 'smtp'] :
      service.?tls_address.orValue('').endsWith(':143') ? ['-starttls', 'imap'] :
      service.?tls_address.orValue('').endsWith(':389') ? ['-starttls', 'ldap'] : []
    default: []
  redis:
    type: text_list
    description: How redis-cli reaches the server, if it is Redis. It reads its certificate anew when told its file again.
    from: >-
      !(service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(redis|valkey|keydb)') ? [] :
      has(service.redis_connect) ? service.redis_connect :
      ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.?port.orValue(6379))]
    default: []
  mysql:
    type: text_list
    description: How the client reaches the server, if it is MySQL or MariaDB. It reads its certificate anew when told to.
    from: >-
      !(service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ? [] :
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: []
  server_name:
    type: text
    description: The name that clients ask for.
    from: service.tls_name
    default: localhost
    pattern: "[A-Za-z0-9_.-]+"
  min_days:
    type: integer
    description: A certificate that is good for less is about to expire.
    from: service.certificate_min_days
    default: 14
    min: 1
    max: 365
  config_test:
    type: text_list
    description: The software's own test of its configuration, without a shell.
    from: >-
      has(service.config_test) ? service.config_test : (
      (service.?unit.orValue('').startsWith('nginx') ? ['nginx', '-t', '-q', '-c', service.?nginx_conf.orValue('/etc/nginx/nginx.conf')] : []) +
      (service.?unit.orValue('').startsWith('haproxy') ? ['haproxy', '-c', '-q', '-f', service.?haproxy_conf.orValue('/etc/haproxy/haproxy.cfg')] : []) +
      (service.?unit.orValue('').startsWith('apache2') ? ['apachectl', 'configtest'] : []) +
      (service.?unit.orValue('').startsWith('httpd') ? ['httpd', '-t'] : []) +
      (service.?unit.orValue('').startsWith('postfix') ? ['postfix', 'check'] : []) +
      (service.?unit.orValue('').startsWith('ssh') ? ['sshd', '-t'] : []) +
      (service.?unit.orValue('').startsWith('named') ? ['named-checkconf'] : []) +
      (service.?unit.orValue('').startsWith('unbound') ? ['unbound-checkconf'] : []))
    default: []
  names_lost:
    type: text
    description: An awk program that prints the names of one certificate that another is not for.
    default: >-
      BEGIN { gsub(/Name:/, " ", ARGV[1]); n = split(ARGV[1], was, /[ ,\n]+/); m = split(ARGV[2], is, /[ ,\n]+/); for (i = 1; i <= m; i++) has[is[i]] = 1;
      for (i = 1; i <= n; i++) if (was[i] ~ /^DNS:/) { all++; wide = was[i]; sub(/^DNS:[^.]*/, "DNS:*", wide);
      if (!(was[i] in has) && !(wide in has)) { lost++; print was[i] } } if (lost && lost == all) print "all of them" }

diagnose:
  - name: probe_the_certificate_on_disk_is_good
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    reason: Where the file itself is about to expire, a reload changes nothing.
  - name: its_configuration_is_sound
    type: command
    when: params.config_test != []
    argv: [timeout, "3", nice, "${params.config_test}"]
    expect_exit: [0, 124, 126, 127]
    timeout: 3500ms
    reason: With files that are wrong it keeps what it has, or ends; a person has to correct them.
  - name: the_server_answers
    type: command
    when: params.certificate != 'none' || has(service.tls_address)
    argv: [openssl, s_client, "${params.starttls}", -connect, "${params.address}", -servername, "${params.server_name}", -brief]
    weight: weak
    timeout: 3500ms
  - name: a_good_one_is_where_it_looks
    type: command
    when: params.certificate == 'none'
    argv: [find, -L, "${params.places}", -maxdepth, "4", -type, f, -size, -64k, "(", -name, "*.pem", -o, -name, "*.crt", -o, -name, "*.cer", ")", "${params.no_authority}",
      "${params.since_its_start}", -exec, openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "{}", ";", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout.contains('/') && has(service.unit)
    timeout: 3500ms
    reason: Without a renewed certificate a reload changes nothing.
  - name: a_check_finds_it_expiring
    type: condition
    when: >-
      incident.events.exists(e, e.message.matches('(?i)^(health )?check .* fails: .*certificate.{0,80}expire'))
    condition: has(service.unit) || has(service.reload_command)
    weight: decisive
    reason: With a good one on disk, which the other probes look for, that is the fault itself.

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
  - name: there_is_a_way_to_reload
    type: condition
    condition: >-
      params.certificate != 'none' ? has(service.unit) || has(service.reload_command) :
      has(service.unit) && (params.own_program || params.config_test != [])
    fail_action: escalate
    reason: Configure `certificate`, and `unit` or `reload_command` of this service.
  - name: a_check_will_tell_whether_it_helped
    type: condition
    condition: >-
      params.certificate != 'none' || params.health_check != 'none' ||
      incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: ') && e.message.matches('(?i)certificate'))
    fail_action: escalate
    reason: Configure `certificate` of this service, so that what clients get can be compared with it.
  - name: when_it_last_read_its_files
    type: command
    when: params.certificate == 'none'
    argv: [systemctl, show, --property=StateChangeTimestamp, --value, --timestamp=unix, --, "${service.unit}"]
    expect: result.stdout.trim().matches('^@[0-9]+$')
    timeout_seconds: 5
    fail_action: escalate
  - name: a_newer_one_is_on_disk
    type: command
    when: params.certificate == 'none'
    argv: [find, -L, "${params.places}", -maxdepth, "4", -type, f, -size, -64k, "(", -name, "*.pem", -o, -name, "*.crt", -o, -name, "*.cer", ")", "${params.no_authority}",
      -newermt, "${checks.when_it_last_read_its_files.stdout.trim()}", -exec, openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "{}", ";", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout.contains('/')
    timeout_seconds: 20
    fail_action: escalate
    reason: Without a good certificate that the server has not read yet, a reload changes nothing.
  - name: newer_ones
    type: command
    when: params.certificate == 'none' && params.its_configuration != []
    argv: [find, -L, "${params.places}", -maxdepth, "4", -type, f, -size, -64k, "(", -name, "*.pem", -o, -name, "*.crt", -o, -name, "*.cer", ")", "${params.no_authority}",
      -newermt, "${checks.when_it_last_read_its_files.stdout.trim()}", -exec, openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "{}", ";", -print]
    expect_exit: [0, 1]
    expect: result.stdout.contains('/')
    timeout_seconds: 20
    fail_action: escalate
  - name: one_of_them_is_its_own
    type: command
    when: params.certificate == 'none' && params.its_configuration != []
    argv: [grep, -r, -s, -l, -F, -e, "${checks.newer_ones.stdout.trim()}", "${params.its_configuration}"]
    expect_exit: [0, 1, 2]
    expect: >-
      result.stdout != '' ||
      checks.newer_ones.stdout.matches('(?m)^/etc/(nginx|haproxy|apache2|httpd|postfix|letsencrypt/live|ssl/private)/')
    timeout_seconds: 10
    fail_action: escalate
    reason: The new certificates on disk are those of others.
  - name: the_certificate_on_disk_is_good
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    timeout_seconds: 5
    fail_action: escalate
    reason: Where the file itself is about to expire, a reload changes nothing.
  - name: it_is_for_that_name
    type: command
    when: params.certificate != 'none' && params.server_name != 'localhost'
    argv: [openssl, x509, -noout, -checkhost, "${params.server_name}", -in, "${params.certificate}"]
    expect: result.stdout.contains('does match')
    timeout_seconds: 5
    fail_action: escalate
  - name: its_configuration_passes_its_own_test
    type: command
    argv: [timeout, "20", nice, "${params.config_test}"]
    expect_exit: [0, 126, 127]
    timeout_seconds: 25
    fail_action: escalate
    reason: With files that are wrong it keeps what it has, or ends; a person has to correct them.
  - name: on_disk
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -in, "${params.certificate}"]
    timeout_seconds: 5
  - name: the_server_shows_another
    type: command
    when: params.certificate != 'none'
    argv: [openssl, s_client, "${params.starttls}", -connect, "${params.address}", -servername, "${params.server_name}"]
    expect: "!result.stdout.contains(checks.on_disk.stdout)"
    timeout_seconds: 10
    reason: A server that shows what is on disk needs nothing.
  - name: its_process
    type: systemd_unit
    when: params.own_program
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    timeout_seconds: 5
    fail_action: escalate
  - name: who_listens
    type: command
    when: params.own_program
    argv: [ss, --tcp, --listening, --numeric, --processes, --no-header]
    timeout_seconds: 5
    fail_action: escalate
  - name: where_it_listens
    type: command
    when: params.own_program
    argv: [awk, "${params.port_of_it}", "${checks.who_listens.stdout}", "${checks.its_process.main_pid}", "${params.told}"]
    expect: result.stdout.trim() != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: Configure `tls_address` and `certificate` of this service.
  - name: what_it_shows_has_expired
    type: command
    when: params.own_program
    argv: [openssl, s_client, "${params.starttls}", -connect, "${has(service.tls_address) ? params.address : checks.where_it_listens.stdout.trim()}", -servername, "${params.server_name}"]
    expect_exit: [0, 1]
    expect: result.stdout.contains('(certificate has expired)')
    timeout_seconds: 10
    fail_action: escalate
    reason: Of a program that nothing is known of only what has expired is worth an interruption. Configure `certificate` of this service.
  - name: subjects_of_the_newer_ones
    type: command
    when: params.own_program
    argv: [find, -L, "${params.places}", -maxdepth, "4", -type, f, -size, -64k, "(", -name, "*.pem", -o, -name, "*.crt", -o, -name, "*.cer", ")", "${params.no_authority}",
      -newermt, "${checks.when_it_last_read_its_files.stdout.trim()}", -exec, openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "{}", ";",
      -exec, openssl, x509, -noout, -subject, -in, "{}", ";"]
    expect_exit: [0, 1]
    timeout_seconds: 20
    fail_action: escalate
  - name: one_of_them_is_for_the_same_name
    type: command
    when: params.own_program
    argv: [awk, "${params.same_name}", "${checks.what_it_shows_has_expired.stdout}", "${checks.subjects_of_the_newer_ones.stdout}"]
    expect: result.stdout.contains('CN')
    timeout_seconds: 5
    fail_action: escalate
    reason: The new certificates on disk are for others.
  - name: names_that_are_shown
    type: command
    when: size(params.starttls) == 0
    argv: [curl, --silent, --insecure, --max-time, "5", --output, /dev/null, --write-out, "%{certs}",
      "${params.health_check != 'none' && !has(service.tls_address) && service.?health_url.orValue('').startsWith('https:') ? [service.health_url] :
      ['--connect-to', '::' + (params.own_program && !has(service.tls_address) ? checks.where_it_listens.stdout.trim() : params.address), 'https://' + params.server_name + '/']}"]
    expect_exit: [0, 8, 28, 52, 56]
    timeout_seconds: 7
    fail_action: warn
  - name: names_on_disk
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -ext, subjectAltName, -in, "${params.certificate}"]
    timeout_seconds: 5
    fail_action: warn
  - name: names_of_the_newer_one
    type: command
    when: params.certificate == 'none' && checks.?names_that_are_shown.?stdout.orValue('').contains('DNS:')
    argv: [find, -L, "${params.places}", -maxdepth, "4", -type, f, -size, -64k, "(", -name, "*.pem", -o, -name, "*.crt", -o, -name, "*.cer", ")", "${params.no_authority}",
      -newermt, "${checks.when_it_last_read_its_files.stdout.trim()}", -exec, openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "{}", ";",
      -exec, openssl, x509, -noout, -ext, subjectAltName, -in, "{}", ";"]
    expect_exit: [0, 1]
    timeout_seconds: 20
    fail_action: warn
  - name: no_name_would_be_lost
    type: command
    when: checks.?names_that_are_shown.?stdout.orValue('').contains('DNS:')
    argv: [awk, "${params.names_lost}", "${checks.names_that_are_shown.stdout}", "${checks.?names_on_disk.?stdout.orValue(checks.?names_of_the_newer_one.?stdout.orValue(''))}"]
    expect: result.stdout == '' || params.certificate == 'none' && !params.own_program && result.stdout.contains('all of them')
    timeout_seconds: 5
    fail_action: escalate
    reason: The one on disk is not for all the names that the one shown is for, whose clients would be turned away. Or
      it is another site's, then configure `tls_name` of this service.
  - name: who_issued_it
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -issuer, -in, "${params.certificate}"]
    timeout_seconds: 5
  - name: clients_will_trust_it_as_well
    type: command
    when: >-
      params.certificate != 'none' && !checks.the_server_shows_another.stdout.contains(checks.who_issued_it.stdout) &&
      checks.the_server_shows_another.stdout.matches('Verify return code: (0|10) ')
    argv: [openssl, verify, -untrusted, "${params.certificate}", "${params.certificate}"]
    timeout_seconds: 5
    fail_action: escalate
    reason: This host trusts who issued the one that is shown, and not who issued the one on disk, as after a trial with
      a CA's staging; or what links it to its root is missing.
  - name: what_redis_was_told
    type: command
    when: params.redis != [] && !has(service.reload_command)
    argv: [timeout, "3", redis-cli, "${params.redis}", --raw, CONFIG, GET, tls-cert-file]
    expect: result.stdout.matches('(?m)^/')
    timeout_seconds: 5
    fail_action: escalate
    reason: A restart could lose what it holds in memory.
  - name: file_that_redis_reads
    type: command
    when: checks.?what_redis_was_told.?stdout.orValue('') != ''
    argv: [awk, 'BEGIN { split(ARGV[1], line, "\n"); print line[2] }', "${checks.what_redis_was_told.stdout}"]
    expect: result.stdout.trim().matches('^/[^\n]+$')
    timeout_seconds: 5
    fail_action: escalate
  - name: which_mysql_it_is
    type: command
    when: params.mysql != [] && !has(service.reload_command)
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.mysql}", --batch, --skip-column-names, --execute, SELECT VERSION()]
    expect: result.stdout.trim() != ''
    timeout_seconds: 10
    fail_action: escalate
    reason: A restart would end the sessions of all who are content with its certificate.
  - name: it_can_reload
    type: command
    when: "!has(service.reload_command) && params.redis == [] && params.mysql == []"
    argv: [systemctl, show, --property=CanReload, --value, --, "${service.unit}"]
    expect: result.stdout == 'yes' || checks.?the_server_shows_another.?stdout.orValue('').contains('(certificate has expired)') || params.own_program
    timeout_seconds: 5
    fail_action: escalate
    reason: It has to be restarted, which is worth it at once only if clients get a certificate that has expired.
  - name: where_its_pid_is_kept
    type: command
    when: checks.?it_can_reload.?stdout.orValue('') == 'yes'
    argv: [systemctl, show, --property=PIDFile, --value, --, "${service.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: its_pid_file_is_empty
    type: command
    when: checks.?where_its_pid_is_kept.?stdout.orValue('').trim().matches('^/run/[A-Za-z0-9_.@-]+$')
    argv: [find, "${checks.where_its_pid_is_kept.stdout.trim()}", -maxdepth, "0", -type, f, -user, root, -size, "0"]
    timeout_seconds: 5
    fail_action: warn
  - name: its_main_process
    type: systemd_unit
    when: checks.?its_pid_file_is_empty.?stdout.orValue('') != ''
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    timeout_seconds: 5
    fail_action: escalate

steps:
  - name: write_its_pid_file_anew
    impact: change
    type: command
    when: checks.?its_main_process.?main_pid.orValue(0) > 0
    argv: [awk, "BEGIN { print ARGV[2] > ARGV[1] }", "${checks.where_its_pid_is_kept.stdout.trim()}", "${checks.its_main_process.main_pid}"]
    timeout_seconds: 5
    fail_action: escalate
    reason: Two restarts that met leave it empty, and then each reload fails for want of the number.
  - name: reload_by_command
    type: command
    when: has(service.reload_command)
    argv: ["${service.reload_command}"]
    timeout_seconds: 60
    fail_action: escalate
  - name: reload_the_unit
    type: systemd_unit
    when: checks.?it_can_reload.?stdout.orValue('') == 'yes'
    unit: ${service.unit}
    operation: reload
    timeout_seconds: 60
    fail_action: escalate
  - name: tell_redis_its_file_again
    type: command
    when: checks.?file_that_redis_reads.?stdout.orValue('') != ''
    argv: [timeout, "10", redis-cli, "${params.redis}", CONFIG, SET, tls-cert-file, "${checks.file_that_redis_reads.stdout.trim()}"]
    expect: result.stdout.trim() == 'OK'
    timeout_seconds: 15
    fail_action: escalate
  - name: tell_mysql_to_read_it_anew
    type: command
    when: checks.?which_mysql_it_is.?stdout.orValue('') != ''
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.mysql}", --batch, --execute,
      "${checks.which_mysql_it_is.stdout.contains('MariaDB') ? 'FLUSH SSL' : 'ALTER INSTANCE RELOAD TLS'}"]
    timeout_seconds: 15
    fail_action: escalate
  - name: restart_what_knows_no_reload
    type: systemd_unit
    when: checks.?it_can_reload.?stdout.orValue('yes') != 'yes'
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: new_connections_get_the_new_one
    type: command
    when: params.certificate != 'none'
    argv: [openssl, s_client, "${params.starttls}", -connect, "${params.address}", -servername, "${params.server_name}"]
    expect: result.stdout.contains(checks.on_disk.stdout)
    timeout_seconds: 10
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_still_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s

  - name: the_health_check_is_content
    type: metric_check
    when: params.certificate == 'none' && params.health_check != 'none'
    series: health.up{check="${params.health_check}"}
    condition: value == 1.0
    max_age: 10m
    retries: 60
    retry_delay: 2s
  - name: the_check_is_content
    type: metric_check
    when: params.certificate == 'none' && params.health_check == 'none'
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: ') &&
      e.message.matches('(?i)certificate'))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 10s

no_rollback_reason: A reload reads what is on disk; the old certificate is not wanted back.

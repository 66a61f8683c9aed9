metadata:
  name: service_restart
  version: "1.27.0"
  description: >
    A service hangs, has crashed or does not answer: its health check fails or times out, the
    process is gone, stopped or deadlocked, connection refused or 502 and 503 come back, and
    nothing else on the host is wrong. Restarts the service by its systemd unit or the configured
    restart command and watches until its health check holds.
  tags: [service, restart, health, hang, crash]
  impact: routine
  remedy: generic_restart
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the service crashes again right after each start because of its configuration
    - the disk is full or memory is exhausted
    - the database or another service it depends on is down
    - a provider, partner or other third party answers with errors
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: "process.instances", direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "health check .*fail"
      - "(main process exited|entered failed state)"
      - "upstream (timed out|prematurely closed)"
      - "unit .* failed: (signal|core-dump|timeout|watchdog|exit-code)"
  max_route: execute
  scope: service
  max_duration: 12m
  references:
    - https://www.freedesktop.org/software/systemd/man/systemctl.html
  compliance: [soc2_a1.2]

parameters:
  max_recurrence:
    type: integer
    description: A service that needed help more often in 30 days has a cause that restarts hide.
    default: 30
    min: 0
    max: 10000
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
  # Words of connections that were lost (closed, reset, gone away) are not among them: who keeps a dead
  # connection is helped by a restart.
  unreachable:
    type: text
    description: A regular expression over what a service says while something that it needs can't be reached.
    default: >-
      (?i)(connection (to \S+ )?(was )?refused|ECONNREFUSED|no route to host|EHOSTUNREACH|(network|host) is
      unreachable|ENETUNREACH|(:[0-9]+|[0-9]([.][0-9]+){3}|[a-z0-9-]([.][a-z0-9-]+)+|upstream|gateway)
      (is |was )?unreachable|not reachable|(connect(ion)?( attempt| to \S+)?|urlopen error) timed out|time-?out connecting to|connect
      ?time-?out|connection timeout to host|ETIMEDOUT|OpenTimeout|dial tcp .*time-?out|failed: timeout expired|failed to connect to [^\n]{1,80} after
      [0-9]+ ?ms|name or service not known|name resolution|no such
      host|\bENOTFOUND|EAI_AGAIN|(resolve|translate) host|(connect|reach)[^\n]{0,80}(invalid argument|EINVAL))
  unhelped:
    type: text
    description: A regular expression over errors that a service would have after a restart as well.
    default: >-
      (?i)(password authentication failed|authentication failed|access denied for user|WRONGPASS|NOAUTH|login was
      refused|invalid (credentials|password|api key)|permission denied|certificate (verify failed|has
      expired)|(role|database|relation|schema|table|column) \S+ (of relation \S+ )?does(n't| not) exist|no such
      table|unknown (column|database)|reached maximum value of sequence|value too long for type|violates [a-z -]+
      constraint|insufficient (storage )?resources|maximum (messages|bytes) exceeded|(database space|storage limit|resource
      limits?) exceeded|flood.?stage watermark|table \S+ is full|no space left on device|disk (is )?full|disk quota exceeded|read-only file system|too many
      requests|rate limit(ed)?\b|(api|usage|request|daily|monthly) (quota|limit) (was |is |has been )?(exceeded|reached)|licen[cs]e
      (key )?(has |is )?expired|BUSY Redis is busy|MISCONF Redis|LOADING Redis is loading|OOM command not allowed|\bMemoryError|std::bad_alloc)
  # Who says no more than that may have lost his connections to one that is well, which a restart mends.
  misses_data:
    type: text
    description: A regular expression over what a service answers while its database, cache or queue is away.
    default: >-
      (?i)\b(database|db|postgres(ql)?|mysql|mariadb|mongo(db)?|redis|cache|memcached|queue|broker|rabbitmq|nats|kafka|elasticsearch|opensearch)\b[^a-z0-9\n]{1,6}((connection|server|host|status|state|health|is|are|currently|temporarily)\b[^a-z0-9\n]{1,6}){0,3}(unavailable|not
      available|unreachable|not reachable|down|offline|out_of_service)\b
  keeps_data:
    type: text
    description: A regular expression over the names of processes, a line each, of which one may be what it misses.
    default: (?m)^(postgres|postmaster|mariadbd|mysqld|mongod|redis-|valkey-|memcached|beam|nats-server|java|etcd|influxd|clickhouse|cockroach|docker-proxy|pgbouncer|pgpool|haproxy|proxysql)
  passes_on:
    type: boolean
    description: Whether it passes on what it is asked, so that its errors and its silence may be those of who is behind it.
    from: >-
      (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' +
      service.?name.orValue('')).matches('(?i)(haproxy|nginx|envoy|traefik|varnish)')
    default: false
  # Who answers is named before the status, or a client's library speaks: what a service writes of its own
  # answers has neither.
  answered_badly:
    type: text
    description: A regular expression over what a service says while something else that it asks, or a part of its
      health that is not itself, answers with an error.
    default: >-
      (?i)(\b[a-z0-9-]+(\.[a-z0-9-]+)+(:[0-9]+)?(/\S*)? (has
      )?(answer|respond|return|repli|said|say|gave|fail)[a-z]*( with| an?| http| status| code| error|[:=(
      ])*(429|50[0-4])\b|(provider|partner|vendor|supplier|third.?party|upstream|dependency|remote|external)[^/\n]{0,80}\b(http|status|code|error|with|answer[a-z]*|return[a-z]*|respon[a-z]*)[^a-z0-9\n]{1,4}(429|50[0-4])\b|"(checks|components|dependencies|entries|upstreams)"
      ?: ?[\[{].*\b(http|status|code|error)[^a-z0-9\n]{1,4}(429|50[0-4])\b|http ?error:? (429|50[0-4])\b|\b(429|50[0-4])
      [^\n"]{0,60} (for url|from (get|post|put|patch|delete) http)|request failed with status code
      (429|50[0-4])\b|resulted in an? .?(429|50[0-4])\b)
  answers_with_an_error:
    type: boolean
    description: Whether it is alive and answers with an error, which may be that of its database.
    from: "incident.events.exists(e, e.message.matches('^health check .* fails: it answers with HTTP status'))"
    default: false
  asks_in_vain:
    type: boolean
    description: Whether it answers with an error or not at all, as one does whose database makes it wait.
    from: "incident.events.exists(e, e.message.matches('^health check .* fails: (it answers with HTTP status|.*no answer|.*timed out)'))"
    default: false
  # Where there is a page to ask, that tells more.
  asked_port:
    type: integer
    description: The port of a service that gives no answer, if no page of it is known; clients that it does not take wait there.
    from: >-
      has(service.port) && !has(service.health_url) && incident.events.exists(e, e.message.matches('^(health )?check .* fails: .*(no answer|timed out)'))
      ? service.port : 0
    default: 0
    min: 0
    max: 65535
  asked_in_vain:
    type: text
    description: What it says of an address that gives it no answer.
    from: >-
      incident.events.filter(e, size(e.message) < 1000 && e.message.matches('(?i)(\\bno (answer|reply|response)|timed? ?-?out)') &&
      e.message.matches('[0-9]+([.][0-9]+){3}') && !e.message.matches('(^health check |[\\x00-\\x1f\\x7f-\\x9f])'))[0].message
    default: ""
  former_flows:
    type: text
    description: An awk program over the tracked connections that tells if datagrams to an address that gives no answer are translated.
    default: >-
      BEGIN { for (i = 1; i < ARGC; i++) if (ARGV[i] ~ /^said /) { said = said " " ARGV[i] " "; ARGV[i] = "" } gsub(/[^0-9.]+/, " ", said); gsub(/[.] /, " ", said); if (said !~ /[0-9]/) exit }
      $3 == "udp" { to = goes = ""; n = 0; for (j = 4; j <= NF; j++) { if ($j ~ /^dst=/ && to == "") to = substr($j, 5);
      if ($j ~ /^src=/ && ++n == 2) goes = substr($j, 5) } if (goes != "" && to != goes && index(said, " " to " ")) {
      print "its datagrams are translated"; exit } }
  given_away:
    type: text
    description: An awk program that is told a page's address, and tells if its port is that of an outgoing connection and nobody listens there.
    default: >-
      BEGIN { where = ARGV[1]; ARGV[1] = ""; sub(/^https?:[\/][\/]/, "", where); if (!match(where, /:[0-9]+/)) exit; port = sprintf(":%04X", substr(where, RSTART + 1, RLENGTH - 1)) }
      $2 ~ /:/ && substr($2, length($2) - 4) == port { if ($4 == "0A") heard = 1; if ($4 == "01") out = 1 }
      END { if (out && !heard) print "an outgoing connection has its port" }
  # Who waits for a transaction of his own is helped by a restart.
  locked:
    type: text
    description: SQL for the users of MariaDB or MySQL on this host whose statements wait while another sleeps in a
      transaction or is at work in the same database, or while a backup has locked all tables.
    default: >-
      SELECT DISTINCT CONCAT('behind a lock of another waits ', w.user, '.') FROM information_schema.processlist w LEFT JOIN
      information_schema.innodb_trx v ON v.trx_mysql_thread_id = w.id WHERE w.state RLIKE '^Waiting for (global read|backup) lock' OR
      (w.state LIKE 'Waiting for%metadata lock' OR v.trx_state = 'LOCK WAIT') AND (EXISTS (SELECT 1 FROM information_schema.processlist p JOIN information_schema.innodb_trx t
      ON t.trx_mysql_thread_id = p.id WHERE p.command = 'Sleep' AND p.time >= 1 AND p.user <> w.user) OR EXISTS (SELECT 1 FROM
      information_schema.processlist a WHERE a.command = 'Query' AND a.state NOT LIKE 'Waiting for%' AND a.user <> w.user AND a.db = w.db AND a.time > w.time))
  blames_another:
    type: boolean
    description: Whether it answers with an error and has said that it can't reach something.
    from: >-
      incident.events.exists(e, e.message.matches('^health check .* fails: it answers with HTTP status')) && incident.events.exists(e,
      !e.message.startsWith('health check ') && e.message.matches('(?i)(unreachable|not reachable|no route to host|connect[^\n]{0,60}(refused|timed out|time-?out))'))
    default: false
  said_since:
    type: text
    description: From when on its journal is asked what it blames.
    from: >-
      incident.events.exists(e, e.message.matches('^health check .* fails: it answers with HTTP status')) && incident.events.exists(e,
      !e.message.startsWith('health check ') && e.message.matches('(?i)(unreachable|not reachable|no route to host|connect[^\n]{0,60}(refused|timed out|time-?out))'))
      ? '-7s' : '-3s'
    default: -3s
    one_of: [-3s, -7s]
  log:
    type: text
    description: Where it wrote why its unit has failed, if not to the journal.
    from: "has(service.log_path) && incident.events.exists(e, e.message.matches('^systemd unit .* failed')) ? service.log_path : '/dev/null'"
    default: /dev/null
    pattern: "/[A-Za-z0-9_./@-]+"
  getting_ready:
    type: text
    description: A regular expression over what a service says while it gets ready and tells how far it has come.
    default: >-
      (?i)\b(re-?)?(build|index|load|play|cover|hydrat|initiali[sz]|migrat|warm|restor|convert|upgrad|compact)ing\b[^\n]{0,80}?\b[0-9]+([.,][0-9]+)?
      ?(%|percent\b|(of|/|out of) ?[0-9])
  misread:
    type: text
    description: A regular expression over what a service says as it ends for its settings or its own logic.
    default: >-
      (?im)^[a-z_.]*((value|key|type|index|attribute|assertion|import|modulenotfound|name|syntax|indentation|reference|zerodivision|jsondecode|tomldecode|unicodedecode|parser|scanner|parsing|missingsectionheader|validation|config[a-z]*)error|(nullpointer|numberformat|classcast|classnotfound|parse|config[a-z]*)exception)\b|panic:
      runtime error|panicked at |(invalid|unexpected) (character|token|end of json)|cannot unmarshal|yaml: line
      [0-9]+|toml: |(cannot|can't|could not|failed to|unable to) (parse|decode|load|read) [^\n]{0,60}(config|setting)|(missing|unknown|invalid|unsupported|required) [^\n]{0,40}(setting|option|parameter|environment variable|config)
  workers_gone:
    type: boolean
    description: Whether it gives no answer, has said that workers of its own have ended, and blames nothing that a restart would leave as it is.
    from: >-
      incident.events.exists(e, e.message.matches('^health check .* fails: .*(no answer|timed out)')) &&
      incident.events.exists(e, !e.message.startsWith('health check ') &&
      e.message.matches('(?i)\\b(worker|child)( process)?[ :#(\\[]*(pid)?[ :=]*[0-9]+[)\\]]? (has |was |is )?(ended|exited|died|dead|killed|crashed|terminated)\\b')) &&
      !incident.events.exists(e, !e.message.startsWith('health check ') && e.message.matches('(?i)(refused|unreachable|no route|timed? ?out|denied|no space|read-only|no such file|failed to (boot|load|start)|(import|syntax|config[a-z]*)error)'))
    default: false
  socket_is_gone:
    type: boolean
    description: Whether the file of the socket at which it is asked is not there; one that runs makes it only as it starts.
    from: "incident.events.exists(e, e.message.matches('^health check .* fails: there is no such socket'))"
    default: false

diagnose:
  - name: it_is_ill_itself
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -m, "1", --write-out, "%{stderr}%{http_code}", "${service.health_url}"]
    expect_exit: [0, 7, 18, 28, 35, 52, 55, 56]
    expect: >-
      result.exit == 28 && incident.events.exists(e, e.message.matches('^health check .* fails: no route to host')) ? false :
      result.exit == 28 && params.answers_with_an_error && incident.events.exists(e,
      !e.message.startsWith('health check ') && e.message.matches(params.unreachable)) ? false :
      !incident.events.exists(e, e.message.matches('(?i)(syntax error in|unknown (keyword|directive)|invalid (option|config)|bad
      config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|password authentication failed|access denied for
      user|login was refused|^health check .* fails: cannot assign requested address)')) && (result.exit != 0 && !(params.passes_on && result.exit == 28) || (result.stderr.matches('(40[89]|4[1-9][0-9]|5[0-9][0-9])$') &&
      !(params.passes_on && result.stderr.matches('5[0-9][0-9]$')) &&
      !result.stdout.matches(params.unreachable) && !result.stdout.matches(params.unhelped) &&
      !result.stdout.matches(params.answered_badly) &&
      !incident.events.exists(e, e.message.matches('(?i)(password authentication failed|authentication failed|access
      denied for user|WRONGPASS|NOAUTH|login was refused|invalid (credentials|password|api key)|permission
      denied|certificate (verify failed|has expired)|(role|database|relation|schema|table|column) .*does(n.t| not)
      exist|no such table|unknown (column|database)|no space left on device|disk (is )?full|disk quota exceeded|read-only file
      system)'))))
    timeout: 3500ms
    reason: It does not answer, or answers with an error and blames nothing that a restart would leave as it is.
  - name: nobody_stopped_it_and_systemd_can_run_it
    type: command
    weight: weak
    when: has(service.unit)
    argv: [systemctl, status, --full, --no-pager, --lines=20, --, "${service.unit}"]
    expect_exit: [0, 3]
    expect: >-
      !(result.stdout.matches('(?m)^ *Active: inactive') && result.stdout.matches('(?m)^ *Loaded: .*masked')) &&
      !(result.stdout.matches('(?m)^ *Active: active') && incident.events.exists(e, e.message.matches('^health check .* fails: no route to host'))) &&
      !result.stdout.matches('(?m)^ *(Main PID|Process): .*status=2([0-3][0-9]|4[0-5])/') &&
      !result.stdout.matches('(?i)localhost.*(name resolution|name or service not known|no such host|ENOTFOUND|EAI_AGAIN|unknown host)') &&
      !(result.stdout.matches('(?m)^ *Active: (failed|activating)') &&
      result.stdout.matches('(?i)(/[^/ ]+[.]log[^A-Za-z0-9/][^\n]{0,200}no such file or directory|/[A-Za-z0-9_./@-]+[.](key|pem|crt|cer|cert|conf|cfg|ya?ml|toml|ini|json|env)[^A-Za-z0-9/][^/\n]{0,40}permission denied|permission denied[^/\n]{0,10}/[A-Za-z0-9_./@-]+[.](key|pem|crt|cer|cert|conf|cfg|ya?ml|toml|ini|json|env)([^A-Za-z0-9]|$))'))
    timeout: 3500ms
    reason: From 200 on the numbers are systemd's own, for a program, user or directory that it could not use;
      and who can't open its files or find localhost does not get on, however often it is tried.
  - name: probe_what_it_needs_answers
    type: command
    when: has(service.upstream_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "3", "${service.upstream_url}"]
    timeout: 3500ms
    reason: Where the service behind it is down, a restart of this one helps nobody.
  - name: what_it_misses_is_no_file_system
    type: command
    when: incident.events.exists(e, e.message.matches('(?i)(no such file or directory|not (a mount ?point|mounted))'))
    argv:
      - awk
      - >-
        NR == FNR { up[$2]; next }
        $1 !~ /^#/ && $2 ~ /^\/./ && !($2 in up) { printf "%s%s", n++ ? "|" : "", $2 }
      - /proc/1/mounts
      - /etc/fstab
    expect: >-
      result.stdout == '' || !incident.events.exists(e, e.message.matches('(' + result.stdout +
      ')([^A-Za-z0-9_-]|$)'))
    reason: Where fstab names a file system that is not mounted, a restart finds the same empty directory.
  # It speaks for a restart where a unit set up an address once, and ended, and the address is gone.
  - name: no_lesser_help_is_at_hand
    type: command
    when: has(service.unit) || has(service.worker_pattern)
    argv: [find, /, -maxdepth, "0",
      -exec, awk, 'NR == 1 { n = $1 } NR == 2 && n * 100 >= $1 * 95 { print "the table of tracked connections has no room" }',
      /proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max, ";", ",",
      -exec, awk, '$1 < 60 { print "established connections are forgotten" }', /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established, ";", ",",
      -exec, ss, -t, -l, -n, -H, "( sport = :${params.asked_port} )", ";", ",",
      -exec, awk, "${params.given_away}", "${service.?health_url.orValue('')}", /proc/net/tcp, ";", ",",
      -exec, awk, "${params.former_flows}", "said ${params.asked_in_vain}", /proc/net/nf_conntrack, ";", ",",
      "${params.asks_in_vain ? ['-exec', 'timeout', '1', 'mysql', '--connect-timeout=1', '--batch', '--skip-column-names', '--execute', params.locked, ';', ','] : []}",
      -exec, journalctl, --unit, "${service.?unit.orValue(service.name)}", --lines=40, --reverse, --since=-2min, --output=cat, --quiet, --no-pager, ";",
      -exec, tail, --lines=20, "${params.log}", ";", ",",
      -exec, find, -L, /etc/letsencrypt/live, -mindepth, "2", -maxdepth, "2", -type, l, -name, "*.pem", -printf, "a link to a certificate leads nowhere\\n", -quit, ";", ",",
      -exec, systemctl, show, --property=SubState, --, "${service.?unit.orValue(service.name)}", ";"]
    expect: >-
      result.stdout.contains('a link to a certificate leads nowhere') && result.stdout.matches('(?i)no such file') && result.stdout.matches('(?i)(load_cert|load [a-z ]*certificate|/live/[^ \n]*[.]pem)') ? false :
      result.stdout.startsWith('the table of tracked connections has no room') &&
      incident.events.exists(e, e.message.matches('^health check .* fails: .*(no answer|timed out)')) ? false :
      result.stdout.matches('(?m)^its datagrams are translated$') ? false :
      result.stdout.matches('(?m)^established connections are forgotten$') &&
      incident.events.exists(e, e.message.matches('^health check .* fails: .*(no answer|timed out)')) ? false :
      result.stdout.contains('behind a lock of another waits ' + (params.answers_with_an_error ? '' : service.name + '.')) ||
      incident.events.exists(e, e.message.matches('^health check .* fails: it answers with HTTP status')) &&
      incident.events.exists(e, e.message.matches('(?i)(violates [a-z -]+ constraint|write a read-?only database|permission denied[^/\n]{0,10}/(data|mnt|srv|var/lib)/)')) ? false :
      (result.stdout.matches('(?i)left-?over process') || incident.events.exists(e, e.message.matches('^health check .* fails: it answers with HTTP status')) &&
      result.stdout.contains("Failed with result 'exit-code'")) &&
      result.stdout.matches('(?i)(address (is )?already in use|EADDRINUSE)') ? false :
      result.stdout.matches('(?i)(configuration file \\S+ test failed|errors?([(]s[)])? found in configuration file)') ? false :
      has(service.unit) && incident.events.exists(e, e.message.matches('^health check .* fails: it answers with HTTP status')) &&
      incident.events.exists(e, e.message.matches('(^|[^A-Za-z])(MemoryError|std::bad_alloc)')) ? false :
      incident.events.exists(e, e.message.matches('(?i)(invalid permissions|directory is not writable|permission
      denied[^/\n]{0,10}/var/log/[^/ ]+/|/var/log/[^/ ]+/[^ \n]*[^/\n]{0,40}permission denied)')) ? false :
      !incident.events.exists(e, e.message.matches('^health check .* fails: connection refused')) ?
      (has(service.worker_pattern) ? false : params.workers_gone || params.socket_is_gone && result.stdout.matches('(?m)^SubState=running$') ||
      result.stdout.matches('(?m)^SubState=exited$') &&
      incident.events.exists(e, e.message.matches('(?i)^health check .* fails: network is unreachable')) || params.asked_port != 0 &&
      result.stdout.matches('(?m)^LISTEN +[1-9][0-9]* ') ? true : null) :
      result.stdout.matches('(?s)Scheduled restart job.*start operation timed out') ? false :
      result.stdout.matches('^([^\n]*\n){0,3}[^\n]*[.]service: [^\n]*[.] Refusing[.]') ? false :
      result.stdout.contains('an outgoing connection has its port') && result.stdout.matches('(?i)(address (is )?already in use|EADDRINUSE)') ? false :
      result.stdout.contains('Start request repeated too quickly') && result.stdout.contains('code=killed') &&
      !result.stdout.contains('code=exited') ? false :
      result.stdout.matches('(?i)((semget|semaphore|accept (mutex|lock))[^\n]{0,80}no space left on device|no space left on device[^\n]{0,80}(semget|semaphore|accept (mutex|lock)))') ? false :
      result.stdout.matches('(?i)permission denied[^/\n]{0,10}/etc/[^ \n]*[.](key|pem|crt|cer|cert|conf|cfg|ya?ml|toml|ini|json|env)([^A-Za-z0-9]|$)') ? false :
      result.stdout.matches('(?i)(/[^/ \n]+[.]log[^A-Za-z0-9/\n][^\n]{0,200}no such file or directory|no such file or directory[^/\n]{0,20}/[^ \n]*[.]log([^A-Za-z0-9/]|$)|standard
      (output|error): no such file or directory|permission denied[^/\n]{0,10}/(data|mnt|srv|opt|usr/local|var/lib)/|/(data|mnt|srv|opt|usr/local|var/lib)/[^ \n]*[^/\n]{0,40}permission denied)') ? false :
      incident.events.exists(e, e.message.matches('(?i)connect(ing)? to [^\n0-9]{0,20}([1-9][0-9]?|1[013-9][0-9]|12[0-689]|2[0-9]{2})([.][0-9]{1,3}){3}[^\n]{0,60}refused')) ? false : null
    timeout: 3500ms
    reason: Ending workers that hang does less harm. With settings that it refuses it falls again. Who can't write to its log, open its
      data, get the memory it asks for or have its port, for a leftover holds it, falls again. Who waits for a lock of
      his database, or is refused a row by it, is no better off. Whom another host refuses is
      not let in after a restart. Of one that was killed until systemd gave up, the count is reset. Where no new
      connection is let in, nobody can ask whether it is ill.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait: 5m
    reason: Another run, or an upgrade of packages, may stop a service and start it again by itself.
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_not_on_its_way
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: >-
      !(result.active_state in ['activating', 'deactivating', 'reloading']) ||
      result.sub_state.startsWith('auto-restart') && (result.restarts < 3) != result.?crashed_on_start.orValue(true)
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: Its owner, or systemd, may be restarting it just now. One that has fallen at each of three starts is not
      waited for.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: systemd_can_run_it
    type: command
    when: has(service.unit)
    argv: [systemctl, show, "--property=ExecMainStatus", --, "${service.unit}"]
    expect: "!result.stdout.matches('ExecMainStatus=2([0-3][0-9]|4[0-5])')"
    timeout_seconds: 5
    fail_action: escalate
    reason: A program, user or directory that systemd could not use (numbers from 200 on) fails again.
  - name: it_would_stop_nothing_that_runs
    type: command
    when: has(service.unit)
    argv: [systemctl, show, "--state=active,activating,reloading", "--property=Conflicts,ConflictedBy", "*.service"]
    expect: "!result.stdout.matches('(?m)^(Conflicts|ConflictedBy)=(.* )?' + service.unit + '( |$)')"
    timeout_seconds: 5
    fail_action: escalate
    reason: systemd has stopped it for another unit, and would stop that one for it.
  - name: what_it_needs_answers
    type: http_check
    when: has(service.upstream_url)
    url: ${service.upstream_url}
    timeout_seconds: 5
    fail_action: escalate
    reason: Where the service behind it is down, a restart of this one helps nobody.
  - name: it_is_not_a_loop
    type: condition
    condition: incident.recurrence <= params.max_recurrence
    fail_action: escalate
  - name: nobody_has_paused_it
    type: condition
    condition: "!incident.events.exists(e, e.message.matches('Paused (frontend|proxy) '))"
    fail_action: escalate
    reason: HAProxy says so when it is told to at its socket; a restart would open what somebody has closed.
  - name: its_configuration_passes_its_own_test
    type: command
    argv: [timeout, "20", nice, "${params.config_test}"]
    expect_exit: [0, 126, 127, 255]
    expect: "result.exit != 255 || result.stderr.contains('Missing privilege separation directory')"
    timeout_seconds: 25
    fail_action: escalate
    reason: With a configuration that is wrong it would not come back. The directory that sshd misses is made as it
      starts, and missed only after all the rest was found right.
  # What it says now counts: a database that was away for a moment is no reason to leave it as it is.
  - name: its_log
    type: file
    when: has(service.log_path)
    path: ${service.log_path}
    operation: stat
    fail_action: warn
  - name: it_has_room_for_new_clients
    type: command
    when: has(service.health_url)
    argv:
      - awk
      - >-
        BEGIN { url = ARGV[1]; ARGV[1] = ""; port = url ~ /^https/ ? 443 : 80; sub(/^[a-z]+:\/\//, "", url); sub(/[\/?#].*/, "", url);
        if (match(url, /:[0-9]+$/)) port = substr(url, RSTART + 1); port = sprintf(":%04X", port) }
        $4 == "0A" && $2 ~ port "$" { if ($5 !~ /:0+$/) full = 1; else if ($2 ~ /^(0+|0100007F|0+1000000):/) open = 1 }
        END { exit !open || full }
      - ${service.health_url}
      - /proc/net/tcp
      - /proc/net/tcp6
    expect_exit: [0, 1, 2]
    timeout_seconds: 5
    fail_action: warn
  - name: how_it_answers
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -m, "1", --write-out, "%{stderr}%{time_connect} %{http_code}", "${service.health_url}"]
    expect_exit: [0, 7, 18, 28, 35, 52, 55, 56]
    expect: >-
      !result.stdout.matches(params.unreachable) && !result.stdout.matches(params.unhelped) &&
      !result.stdout.matches(params.answered_badly) && !(params.passes_on && result.stderr.matches('50[234]$'))
    timeout_seconds: 5
    fail_action: escalate
    reason: It is alive and blames something else; a restart would change nothing and lose what it holds.
  - name: databases_of_the_host
    type: metric_check
    when: checks.?how_it_answers.?stderr.orValue('').matches('5[0-9][0-9]$')
    series: database.connections_refused
    condition: "true"
    fail_action: warn
  - name: no_database_refuses_connections
    type: condition
    condition: "!checks.?databases_of_the_host.?series.orValue([]).exists(s, s.value > 0.0)"
    fail_action: escalate
    reason: The service is running and answers with errors while a database refuses connections. A restart would not help.
  - name: its_clients_are_not_turned_away_before_it
    type: condition
    condition: >-
      checks.?it_has_room_for_new_clients.?exit.orValue(1) != 0 || !(checks.?how_it_answers.?exit.orValue(0) in [7, 28]) ||
      !checks.how_it_answers.stderr.startsWith('0.000000')
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.
  - name: what_it_misses_may_be_here
    type: command
    when: checks.?how_it_answers.?stdout.orValue('').matches(params.misses_data)
    argv: [ps, -e, -o, comm=]
    expect: result.stdout.matches(params.keeps_data)
    timeout_seconds: 5
    fail_action: escalate
    reason: It says that its database is away, and none runs on this host, so it is another host that has to be mended.
  - name: new_connections_are_let_through
    type: command
    when: checks.?how_it_answers.?exit.orValue(7) == 28
    argv: [awk, "NR == 1 { n = $1 } NR == 2 { exit n * 100 < $1 * 95 }", /proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max]
    expect_exit: [1, 2]
    timeout_seconds: 5
    fail_action: escalate
    reason: A full table of tracked connections turns new ones away; a restart would end the old ones as well.
  - name: it_is_still_ill
    type: condition
    condition: >-
      !has(service.health_url) || checks.how_it_answers.exit != 0 ||
      checks.how_it_answers.stderr.matches('(40[89]|4[1-9][0-9]|5[0-9][0-9])$')
    reason: It answers as it should by now, or says that the question is wrong (400 to 407, as after a release that has
      its health page elsewhere); a restart would only interrupt it.
  - name: let_it_tell_more
    type: wait
    when: >-
      checks.?how_it_answers.?exit.orValue(7) == 0 && checks.how_it_answers.stderr.matches('[45][0-9][0-9]$') &&
      (has(service.log_path) || params.blames_another || checks.how_it_answers.stdout.matches(params.getting_ready))
    duration: 1500ms
    reason: Its journal is asked for what it said a moment ago; a file's lines have no time that all write alike.
  - name: let_it_try_again
    type: wait
    when: >-
      params.blames_another && checks.?how_it_answers.?exit.orValue(7) == 0 && checks.how_it_answers.stderr.matches('[45][0-9][0-9]$')
    duration: 4s
    reason: It could not reach something. If that is still so, it says so again after its next attempt.
  - name: it_is_not_getting_ready
    type: command
    when: checks.?how_it_answers.?exit.orValue(7) == 0 && checks.how_it_answers.stdout.matches(params.getting_ready)
    argv: [curl, -s, -m, "1", "${service.health_url}"]
    expect_exit: [0, 7, 18, 28, 35, 52, 55, 56]
    expect: result.exit != 0 || result.stdout == checks.how_it_answers.stdout
    timeout_seconds: 5
    fail_action: escalate
    reason: It comes nearer, and would begin anew after a restart. One that tells the same again and again is stuck.
  - name: its_log_blames_nothing_else
    type: command
    when: >-
      has(service.log_path) && checks.?its_log.?count.orValue(0) == 1 && checks.?how_it_answers.?exit.orValue(7) != 7
    argv: [tail, "--bytes=+${checks.its_log.size_bytes + 1}", "${service.log_path}"]
    expect: >-
      !result.stdout.matches(params.unreachable) && !result.stdout.matches(params.unhelped) &&
      !result.stdout.matches(params.answered_badly)
    timeout_seconds: 5
    fail_action: escalate
    reason: While what it needs is away, a restart would change nothing and lose what it holds.
  - name: its_journal_blames_nothing_else
    type: command
    when: has(service.unit) && checks.?how_it_answers.?exit.orValue(7) != 7
    argv: [journalctl, --unit, "${service.unit}", --lines=200, --reverse, "--since=${params.said_since}", --output=cat, --quiet, --no-pager]
    expect: >-
      !result.stdout.matches(params.unreachable) && !result.stdout.matches(params.unhelped) &&
      !result.stdout.matches(params.answered_badly)
    timeout_seconds: 10
    fail_action: escalate
    reason: While what it needs is away, a restart would change nothing and lose what it holds.
  - name: its_log_meanwhile
    type: file
    when: has(service.log_path) && checks.?how_it_answers.?exit.orValue(7) == 28
    path: ${service.log_path}
    operation: stat
    expect: result.size_bytes > checks.?its_log.?size_bytes.orValue(0)
    retries: 4
    retry_delay: 500ms
    fail_action: warn
    reason: What works off its queue goes on writing.
  - name: it_is_not_only_busy
    type: command
    when: >-
      checks.?how_it_answers.?exit.orValue(7) == 28 &&
      (checks.?its_log_meanwhile.?size_bytes.orValue(0) > checks.?its_log.?size_bytes.orValue(0) ||
      checks.?its_journal_blames_nothing_else.?stdout.orValue('') != '') &&
      !(checks.?its_log_blames_nothing_else.?stdout.orValue('') + checks.?its_journal_blames_nothing_else.?stdout.orValue(''))
      .matches('(?i)\\b(error|fatal|critical|exception|too many open files)\\b')
    argv: [curl, -s, -f, -o, /dev/null, -m, "30", "${service.health_url}"]
    expect_exit: [7, 18, 22, 28, 35, 52, 55, 56]
    timeout_seconds: 35
    fail_action: escalate
    reason: It writes to its log, and answers well when its turn comes. It has more to do than it can, and a restart
      would cut off those whom it serves.
  # Who computes for long and answers nobody meanwhile still tells how far he has come.
  - name: what_it_told_meanwhile
    type: command
    when: checks.?it_is_not_only_busy.?exit.orValue(0) == 28
    argv: [find, /, -maxdepth, "0",
      -exec, tail, "--bytes=+${checks.?its_log.?size_bytes.orValue(0) + 1}", "${service.?log_path.orValue('/dev/null')}", ";",
      -exec, journalctl, --unit, "${service.?unit.orValue(service.name)}", --lines=200, --since=-35s, --output=cat, --quiet, --no-pager, ";"]
    timeout_seconds: 10
    fail_action: warn
  - name: it_comes_no_nearer_to_an_end
    type: command
    when: checks.?what_it_told_meanwhile.?stdout.orValue('') != ''
    argv:
      - awk
      - >-
        tolower($0) ~ /attempt|retr[iy]|tries|usage|used|busy|full|pool|connections|clients|sessions|memory|heap|threads|workers|queue|cpu|load |disk/ { next }
        { gsub(/[0-9]+\/[0-9]+\/[0-9]+/, "") }
        match($0, /[0-9]+([.,][0-9]+)? ?(%|percent|(of|out of|\/) ?[0-9]+)/) { now = substr($0, RSTART, RLENGTH); whole = now; sub(/^[0-9.,]+/, "", whole);
        sub(",", ".", now); what = substr($0, 1, RSTART - 1); gsub(/[0-9]+/, "", what); what = what whole; now += 0;
        if (what in last) { if (now > last[what]) rose[what]++; else if (now < last[what]) fell[what] } last[what] = now }
        END { for (what in rose) if (rose[what] > 1 && !(what in fell)) { print "it comes nearer to its end"; exit } }
    stdin: ${checks.what_it_told_meanwhile.stdout}
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: It is in the middle of long work, tells again and again how far it has come, and would begin anew after a restart.
  - name: it_did_not_end_for_a_password
    type: command
    when: has(service.unit) && checks.?how_it_answers.?exit.orValue(7) == 7
    argv: [journalctl, --unit, "${service.unit}", --lines=30, --reverse, --since=-2min, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(password authentication failed|access denied for user|login was refused|WRONGPASS)')"
    timeout_seconds: 10
    fail_action: escalate
    reason: It would end again in the same way until somebody gives it the new one.
  - name: it_lacks_nothing_that_only_a_person_can_bring
    type: condition
    condition: >-
      !checks.?it_did_not_end_for_a_password.?stdout.orValue('').matches('(?i)(failed to load environment files: no such
      file|licen[cs]e (key )?(has |is )?(expired|ended|ran out|run out))')
    fail_action: escalate
    reason: The file of its environment is gone, or its licence has run out.
  - name: no_old_lock_keeps_it_from_starting
    type: condition
    condition: >-
      !checks.?it_did_not_end_for_a_password.?stdout.orValue('').matches('(?i)[.](pid|lock|lck)[^a-z].{0,60}(exists|already running)')
    reason: It would trip over the same file again, which another playbook removes.
  - name: systemd_does_not_cut_off_its_start
    type: condition
    condition: >-
      !checks.?it_did_not_end_for_a_password.?stdout.orValue('').matches('(?s)Scheduled restart job.*start operation timed out')
    reason: The next start would be cut off as well, unless it is given more time.
  - name: what_ran
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "true"
    fail_action: warn
  - name: how_long_it_runs
    type: command
    when: >-
      (checks.?how_it_answers.?exit.orValue(0) == 7 || !has(service.health_url) && has(service.port) &&
      incident.events.exists(e, e.message.matches('^health check .* fails: connection refused'))) &&
      checks.?what_ran.?active_state.orValue('') == 'active' && checks.?what_ran.?main_pid.orValue(0) > 0
    argv: [ps, -o, etimes=, -p, "${string(checks.what_ran.main_pid)}"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: it_does_not_come_up_by_itself
    type: command
    when: checks.?how_long_it_runs.?stdout.orValue('').trim().matches('^[0-9]{1,2}$')
    argv: [curl, -s, -o, /dev/null, -m, "2", --retry, "30", --retry-delay, "1", --retry-connrefused, --retry-max-time, "30",
      "${has(service.health_url) ? service.health_url : 'http://' + service.?host.orValue('127.0.0.1') + ':' + string(service.port) + '/'}"]
    expect_exit: [0, 1, 7, 8, 18, 28, 35, 52, 55, 56]
    expect: "result.exit == 7 || has(service.health_url) && result.exit > 8"
    timeout_seconds: 40
    reason: It was started a moment ago, as by a deployment, and needed its time.
  # Between two falls it looked like one that starts; systemd may have given up on it meanwhile.
  - name: what_runs
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "true"
    fail_action: warn
  - name: it_was_not_started_a_moment_ago
    type: condition
    condition: >-
      !checks.?how_long_it_runs.?stdout.orValue('').trim().matches('^([0-9]|1[01])$') ||
      checks.?what_ran.?restarts.orValue(0) > 0 && checks.?what_runs.?active_state.orValue('') == 'failed'
    fail_action: escalate
    reason: It runs, and does not listen yet. What it does after a start would only begin anew.
  - name: it_blames_nobody_else_while_it_runs
    type: condition
    condition: >-
      has(service.health_url) || checks.?what_runs.?active_state.orValue('') != 'active' ||
      !incident.events.exists(e, !e.message.startsWith('health check ') && e.message.matches(params.unreachable))
    fail_action: escalate
    reason: It runs and can't reach something else, which may be all that does not answer.
  - name: address_that_is_asked
    type: command
    when: >-
      !has(service.health_url) && has(service.port) &&
      !service.?host.orValue('localhost').matches('^(localhost|127[.].*|0[.]0[.]0[.]0|/.*|.*:.*)$')
    argv: [getent, ahostsv4, "${service.host}"]
    timeout_seconds: 5
    fail_action: warn
  - name: it_is_an_address_of_this_host
    type: command
    when: checks.?address_that_is_asked.?stdout.orValue('') != ''
    argv:
      - awk
      - >-
        BEGIN { split(ARGV[1], asked); ARGV[1] = "" } $1 == "|--" { ip = $2 } /host LOCAL/ && ip == asked[1] { found = 1 }
        END { exit !found }
      - ${checks.address_that_is_asked.stdout}
      - /proc/net/fib_trie
    timeout_seconds: 5
    fail_action: escalate
    reason: It is another host that does not answer, and no restart here changes that.
  # Who ends by himself within seconds of his start meets the same at the next one, unless something was away
  # for a moment only.
  - name: it_does_not_trip_over_what_it_reads
    type: condition
    condition: >-
      !checks.?what_runs.?crashed_on_start.orValue(false) ||
      !checks.?it_did_not_end_for_a_password.?stdout.orValue('').matches(params.misread)
    fail_action: escalate
    reason: An error in its settings, or of its own logic, comes back at the next start.
  - name: its_settings_are_those_with_which_it_ran
    type: condition
    condition: checks.?what_runs.?changed_config_file.orValue('') == ''
    fail_action: escalate
    reason: Somebody changed them since it last ran well, and it ends right after each start. Whether they are wrong
      is for him to say.
  - name: its_lock
    type: file
    when: "!has(service.unit) && has(service.lock_file) && checks.?how_it_answers.?exit.orValue(0) == 7"
    path: ${service.lock_file}
    operation: stat
    fail_action: warn
  - name: whose_lock_it_is
    type: process
    when: checks.?its_lock.?count.orValue(0) == 1
    match: { pid_file: "${service.lock_file}" }
    operation: count
    fail_action: warn
  - name: who_has_its_lock_open
    type: command
    when: checks.?whose_lock_it_is.?count.orValue(1) == 0
    argv: [fuser, -s, "${service.lock_file}"]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: warn
  - name: runtime_directory_that_it_misses
    type: command
    when: >-
      checks.?it_did_not_end_for_a_password.?stdout.orValue('').matches('(?i)(/run/[^\n]{1,80}no such file or directory|no
      such file or directory[^/\n]{0,20}/(var/)?run/)')
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[1], said, "\n"); for (i = 1; i <= n; i++) if (tolower(said[i]) ~ /no such file or directory/ &&
        match(said[i], /\/run\/[A-Za-z0-9_@.-]+/)) { print substr(said[i], RSTART, RLENGTH); exit } }
      - ${checks.it_did_not_end_for_a_password.stdout}
    timeout_seconds: 5
    fail_action: warn
  # A new release may convert what it keeps before it listens. Who listened for a while and writes on without it is no
  # such one.
  - name: it_loses_nothing_and_waits_for_nobody
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    expect: >-
      checks.?how_it_answers.?exit.orValue(0) == 7 ? result.migrating_file == '' :
      (!has(service.health_url) || result.blocked_on == []) &&
      (result.client_bytes_per_second < 65536 || checks.?how_it_answers.?exit.orValue(0) != 28 && params.asked_port == 0)
    timeout_seconds: 15
    fail_action: escalate
    reason: A restart would lose what it holds in memory or in a deleted file, tear a copy of its files or the data that
      it converts, cut off clients for whom it moves much, or end the work of a debugger; and who waits for a lock or an answer of somebody else waits
      afterwards as well.
  # A unit that adds an address still counts as active when somebody has taken the address away.
  - name: where_it_is_written
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=FragmentPath, --value, --, "${service.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: address_it_would_add
    type: command
    when: checks.?where_it_is_written.?stdout.orValue('').startsWith('/')
    argv:
      - awk
      - >-
        FILENAME ~ /fib_trie$/ { if ($1 == "|--") ip = $2; else if (/host LOCAL/) mine[ip] = 1; next }
        /^ExecStart[A-Za-z]*=([-+!@:]*|.*[ \/])ip .*a(ddr(ess)?)? +(add|replace) / { for (i = 1; i <= NF; i++) { split($i, a, "/");
        if (a[1] ~ /^[0-9]+[.][0-9]+[.][0-9]+[.][0-9]+$/ && !(a[1] in mine)) { print a[1]; exit } } }
      - /proc/net/fib_trie
      - ${checks.where_it_is_written.stdout.trim()}
    timeout_seconds: 5
    fail_action: warn
  - name: no_other_host_answers_there
    type: command
    when: checks.?address_it_would_add.?stdout.orValue('') != ''
    argv: [ping, -q, -c, "2", -i, "0.2", -W, "1", "${checks.address_it_would_add.stdout.trim()}"]
    expect_exit: [1, 2]
    timeout_seconds: 5
    fail_action: escalate
    reason: After a failover the address is another host's; two that answer for it would be worse than none.
  - name: no_neighbour_has_it
    type: command
    when: checks.?address_it_would_add.?stdout.orValue('') != ''
    argv: [ip, neighbour, show, to, "${checks.address_it_would_add.stdout.trim()}"]
    expect: "!result.stdout.contains('lladdr')"
    timeout_seconds: 5
    fail_action: escalate
    reason: A host that answers no ping still tells its network that the address is its own.
  - name: a_route_leads_to_it
    type: condition
    condition: >-
      checks.?address_it_would_add.?stdout.orValue('') != '' || !incident.events.exists(e,
      e.message.matches('(?i)^health check .* fails: .*(no route to host|network is unreachable)'))
    fail_action: escalate
    reason: No restart of what is behind it brings a route back.
  - name: its_port
    type: command
    when: >-
      !has(service.unit) && checks.?how_it_answers.?exit.orValue(7) == 28 &&
      service.health_url.matches('^http://(localhost|127[.][0-9.]+|\\[::1\\]):[0-9]+(/|$)')
    argv: [expr, "${service.health_url}", ":", 'http://[^/]*:\([0-9]*\)']
    timeout_seconds: 5
    fail_action: warn
  - name: who_hangs
    type: command
    when: checks.?its_port.?stdout.orValue('').matches('^[1-9][0-9]*$')
    argv: [fuser, -n, tcp, "${checks.its_port.stdout}"]
    timeout_seconds: 5
    fail_action: warn
  - name: how_it_hangs
    type: command
    when: checks.?who_hangs.?stdout.orValue('').matches('^[ 0-9]*[0-9]$')
    argv: [ps, -o, stat=, -p, "${checks.who_hangs.stdout.trim()}"]
    expect: "!result.stdout.matches('(?m)^t')"
    timeout_seconds: 5
    fail_action: escalate
    reason: A debugger holds it; a restart would take from its user what he looks for.
  - name: nobody_stopped_it_for_a_copy
    type: process
    when: checks.?how_it_hangs.?stdout.orValue('').matches('(?m)^T')
    match: { cmdline: "^([^ ]*/)?((cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|criu|lvcreate|xfsdump)( |$)|rsync -?[^-])" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever copies its files may have stopped it for that; if it goes on now, the copy is torn.
  # The words are those since it failed last; a log of root's is what a run by hand or a rotation leaves behind.
  - name: who_may_not_write_its_log
    type: command
    when: >-
      has(service.log_path) && has(service.unit) &&
      checks.?it_did_not_end_for_a_password.?stdout.orValue('').matches('(?i)(permission denied[^\n]*' +
      service.log_path + '|' + service.log_path + '[^\n]*permission denied)')
    argv: [systemctl, show, --property=User, --value, --, "${service.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: what_triggers_it
    type: command
    when: has(service.unit) && checks.?what_runs.?active_state.orValue('') in ['inactive', 'failed']
    argv: [systemctl, show, --property=TriggeredBy, --value, --, "${service.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: its_socket
    type: command
    when: checks.?what_triggers_it.?stdout.orValue('').trim().matches('^[^ ]+[.]socket$')
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${checks.what_triggers_it.stdout.trim()}"]
    timeout_seconds: 5
    fail_action: warn
  # How often systemd has started it again by itself in the last minutes.
  - name: systemd_starts_it_again
    type: command
    when: has(service.unit) && checks.?how_it_answers.?exit.orValue(0) == 7
    argv: [journalctl, --unit, "${service.unit}", MESSAGE_ID=5eb03494b6584870a536b337290809b2, --lines=2, --since=-2min, --output=cat, --quiet, --no-pager]
    timeout_seconds: 10
    fail_action: warn
  - name: systemd_does_not_start_it_in_vain
    type: condition
    condition: >-
      !checks.?systemd_starts_it_again.?stdout.orValue('').trim().contains('\n') ||
      checks.?who_may_not_write_its_log.?stdout.orValue('').trim() != '' ||
      checks.?runtime_directory_that_it_misses.?stdout.orValue('').startsWith('/run/') ||
      checks.?its_socket.?stdout.orValue('') != ''
    fail_action: escalate
    reason: systemd has started it again more than once, and it ended each time; once more changes nothing.

steps:
  - name: give_its_log_back
    impact: change
    type: command
    when: >-
      checks.?who_may_not_write_its_log.?stdout.orValue('').trim().matches('^[a-z_][a-z0-9_-]*$') &&
      checks.who_may_not_write_its_log.stdout.trim() != 'root'
    argv: [find, "${service.log_path}", -maxdepth, "0", -type, f, -links, "1", -user, root,
      -execdir, runuser, -u, "${checks.who_may_not_write_its_log.stdout.trim()}", --, test, -w, ".", ";",
      -execdir, chown, --no-dereference, "${checks.who_may_not_write_its_log.stdout.trim()}", "{}", ";"]
    timeout_seconds: 10
    fail_action: warn
    reason: Only where that user may put another file in its place anyway.
  - name: make_its_runtime_directory
    impact: change
    type: command
    when: checks.?runtime_directory_that_it_misses.?stdout.orValue('').startsWith('/run/')
    argv: [systemd-tmpfiles, --create, "--prefix=${checks.runtime_directory_that_it_misses.stdout.trim()}"]
    timeout_seconds: 30
    fail_action: warn
    reason: Only what tmpfiles.d declares is made, as at the next boot.
  - name: whose_it_would_be
    type: command
    when: >-
      checks.?runtime_directory_that_it_misses.?stdout.orValue('').trim().matches('^/run/[A-Za-z0-9_@.-]+$') && has(service.unit)
    argv: [systemctl, show, --property=User, --value, --, "${service.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: make_it_where_nothing_declares_it
    impact: change
    type: command
    when: steps.?whose_it_would_be.?exit.orValue(1) == 0
    argv: [mkdir, --mode=755, "${checks.runtime_directory_that_it_misses.stdout.trim()}"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
    reason: Nobody but root can have put anything there, and each boot empties it.
  - name: give_it_to_its_user
    impact: change
    type: command
    when: >-
      steps.?make_it_where_nothing_declares_it.?exit.orValue(1) == 0 &&
      steps.whose_it_would_be.stdout.trim().matches('^[a-z_][a-z0-9_-]*$')
    argv: [chown, --no-dereference, "${steps.whose_it_would_be.stdout.trim()}:", "${checks.runtime_directory_that_it_misses.stdout.trim()}"]
    timeout_seconds: 5
    fail_action: warn
  - name: forget_what_failed_for_them
    type: systemd_unit
    when: steps.?give_its_log_back.?exit.orValue(1) == 0 || steps.?make_its_runtime_directory.?exit.orValue(1) == 0
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 15
    fail_action: warn
    reason: systemd may have given up on it.
  - name: open_its_socket
    type: systemd_unit
    when: checks.?its_socket.?stdout.orValue('').matches('ActiveState=(inactive|failed)\nUnitFileState=enabled')
    unit: ${checks.what_triggers_it.stdout.trim()}
    operation: start
    expect_state: active
    timeout_seconds: 30
    fail_action: warn
    reason: Without what its socket hands over it can't listen, and once it runs the socket can't be opened any more.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  # What it needs may have been away for a moment longer than the restart took.
  - name: it_comes_back
    type: command
    when: has(service.unit) && has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "2", "${service.health_url}"]
    timeout_seconds: 5
    retries: 8
    retry_delay: 400ms
    fail_action: warn
  - name: how_it_fell
    type: systemd_unit
    when: has(service.unit) && has(service.health_url) && steps.?it_comes_back.?exit.orValue(1) != 0
    unit: ${service.unit}
    expect: "true"
    fail_action: warn
  - name: start_it_once_more
    type: systemd_unit
    when: steps.?how_it_fell.?active_state.orValue('') == 'failed'
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: delete_its_old_lock
    impact: change
    type: file
    when: checks.?who_has_its_lock_open.?exit.orValue(0) == 1 && service.lock_file.matches('^/[A-Za-z0-9_./@-]+[.](lock|lck|pid)$')
    path: ${service.lock_file}
    operation: delete
    limit: 1
    fail_action: warn
    reason: The process that made it is gone, nobody has it open, and the next one would not start for it.
  - name: let_a_stopped_process_go_on
    type: command
    when: checks.?how_it_hangs.?stdout.orValue('').matches('(?m)^T')
    argv: [fuser, -k, -CONT, -n, tcp, "${checks.its_port.stdout}"]
    timeout_seconds: 5
    fail_action: warn
    reason: Nothing is lost that way, and a stopped process would not hear that it is to end.
  - name: it_goes_on
    type: command
    when: steps.?let_a_stopped_process_go_on.?exit.orValue(1) == 0
    argv: [curl, -s, -f, -o, /dev/null, -m, "2", "${service.health_url}"]
    timeout_seconds: 5
    retries: 1
    fail_action: warn
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && steps.?it_goes_on.?exit.orValue(1) != 0"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate
  - name: how_it_runs_now
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "true"
    fail_action: warn
  # A proxy looks again at who was down only every few seconds.
  - name: the_proxy_before_it_passes_on_to_it_again
    type: command
    when: has(service.front_url)
    argv: [curl, -s, -o, /dev/null, -m, "2", --write-out, "%{http_code}", "${service.front_url}"]
    expect: "!(result.stdout in ['502', '503', '504'])"
    timeout_seconds: 5
    retries: 20
    retry_delay: 400ms
    fail_action: warn

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    expect: "!has(result.restarts) || result.restarts <= steps.?how_it_runs_now.?restarts.orValue(result.restarts)"
    retries: 10
    retry_delay: 500ms
    hold: 2s
    reason: One that ends again and again is active for a moment each time.
  - name: its_port_is_open
    type: command
    when: >-
      !has(service.health_url) && has(service.port) && has(service.unit) &&
      incident.events.exists(e, e.message.matches('^health check .* fails: connection refused'))
    argv: [ss, --tcp, --listening, --numeric, --no-header, "sport = :${service.port}"]
    expect: result.stdout != ''
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: its_process_runs
    type: process
    when: has(service.pid_file) && !has(service.health_url)
    match: { pid_file: "${service.pid_file}" }
    operation: count
    expect: result.count == 1
    retries: 10
    retry_delay: 500ms

no_rollback_reason: A restart can't be undone; if the service does not come back, a person is told.

metadata:
  name: systemd_unit_restart
  version: "1.5.1"
  description: >
    A systemd unit has failed and nobody starts it again: "systemd unit shop.service failed: result
    signal", "Main process exited, code=killed, status=9/KILL", "code=dumped, status=11/SEGV",
    "Failed with result 'core-dump'", a watchdog or start timeout; it is listed as failed and its
    users get connection refused. Looks into its journal and, unless that speaks of configuration,
    clears the failed state and starts the unit again, once.
  tags: [systemd, unit, failed, crash, restart]
  impact: routine
  remedy: generic_restart
  idempotent: true
  services: []
  not_when:
    - syntax error in configuration
    - start request repeated too quickly
    - killed by the OOM killer
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: node_systemd_unit_state, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "systemd unit .* failed: result (signal|core-dump|watchdog|timeout|exit-code)"
      - "its process ended by itself with success, and nothing starts it again"
      - "it was stopped, is enabled, and nobody starts it again"
      - "main process exited, code=(killed|dumped)"
      - "failed with result '?(signal|core-dump|watchdog|timeout)"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html

parameters:
  unit:
    type: text
    description: The unit that failed, that of the service or the one that systemd told of.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  max_recurrence:
    type: integer
    description: A unit that failed more often in 30 days has a cause that restarts hide.
    default: 20
    min: 0
    max: 10000
  misread:
    type: text
    description: A regular expression over what a service says as it ends for its settings or its own logic.
    default: >-
      (?im)^[a-z_.]*((value|key|type|index|attribute|assertion|import|modulenotfound|name|syntax|indentation|reference|zerodivision|jsondecode|tomldecode|unicodedecode|parser|scanner|parsing|missingsectionheader|validation|config[a-z]*)error|(nullpointer|numberformat|classcast|classnotfound|parse|config[a-z]*)exception)\b|panic:
      runtime error|panicked at |(invalid|unexpected) (character|token|end of json)|cannot unmarshal|yaml: line
      [0-9]+|toml: |(cannot|can't|could not|failed to|unable to) (parse|decode|load|read) [^\n]{0,60}(config|setting)|(missing|unknown|invalid|unsupported|required) [^\n]{0,40}(setting|option|parameter|environment variable|config)
  directory:
    type: text
    description: Its runtime directory, which tmpfiles.d may declare.
    from: "has(service.runtime_dir) ? service.runtime_dir : '/run/' + service.?software.orValue(service.name)"
    default: /run
    pattern: "/[A-Za-z0-9_.@/-]+"

diagnose:
  - name: its_software_has_no_playbook_of_its_own
    type: condition
    condition: "!(has(service.unit) || has(service.restart_command)) || !service.?software.orValue(service.?name.orValue('')).matches('(?i)^(postgres|mysql|mariadb|redis|nginx|haproxy|memcached|rabbitmq|nats|unbound|prometheus|alertmanager|influxdb|apache|httpd|php|tomcat|mongo|kafka|etcd|elasticsearch|docker|containerd|zookeeper|sidekiq|celery|resque|chrony|ntp|cron|dnsmasq|rsyslog|syslog-ng|systemd-(journald|logind|timesyncd)|logrotate)') &&
      !service.?unit.orValue('').matches('^(crond?|cronie|chronyd?|ntp(d|sec)?|rsyslog|syslog-ng|dnsmasq|unbound|named)[.]service$')"
    reason: What knows the software knows better what to look at before it is started again. It needs a unit
      that is configured; where there is none, nothing else starts what systemd tells of as failed.
  - name: it_failed_once_and_no_health_check_tells_more
    type: systemd_unit
    unit: ${params.unit}
    expect: >-
      !has(service.health_url) && (result.active_state == 'failed' && result.restarts < 3 &&
      result.result in ['signal', 'core-dump', 'watchdog', 'timeout', 'exit-code'] ||
      result.active_state == 'inactive' && incident.events.exists(e, e.message.matches('(nothing|nobody) starts it again') &&
      !e.message.matches('^systemd unit [^ ]+[.](path|timer) ')))
    reason: A service that is asked whether it is well is restarted until it says so, by another.
  # A transient unit (systemd-run) is gone once its failure is forgotten; a job that ends by itself is
  # for what starts it to run again.
  - name: neither_memory_nor_its_file_is_to_blame
    type: command
    argv: [systemctl, show, "--property=Result,ExecMainStatus,NeedDaemonReload,Transient,Type,RemainAfterExit", "${params.unit}"]
    expect: "!result.stdout.matches('(?m)^(Result=oom-kill|ExecMainStatus=203|NeedDaemonReload=yes|Transient=yes)$') && !(result.stdout.contains('Type=oneshot') && result.stdout.contains('RemainAfterExit=no'))"
  - name: its_journal_blames_nothing_else
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(password authentication failed|access denied for user|login was refused|syntax error|unknown (keyword|directive|variable|option)|unrecognized configuration parameter|invalid (option|config|value)|bad config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|address already in use|(pid|lock) ?file .*exists|[.](pid|lock|lck)[^a-z].{0,60}exists|already locked|(seems|is) already running|(another|other) (instance|process|copy) .*running|invalid permissions|permission denied([^ ]| [^f]|$)|left-?over process)') && !incident.events.exists(e, e.message.matches('(?i)(password authentication failed|access denied for user|login was refused|syntax error|unknown (keyword|directive|variable|option)|unrecognized configuration parameter|invalid (option|config|value)|bad config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|address already in use|(pid|lock) ?file .*exists|[.](pid|lock|lck)[^a-z].{0,60}exists|already locked|(seems|is) already running|(another|other) (instance|process|copy) .*running|invalid permissions|permission denied([^ ]| [^f]|$))'))"
    timeout: 3500ms
    weight: weak
  - name: it_may_read_its_keys_and_settings
    type: command
    argv: [find, /, -maxdepth, "0", -exec, journalctl, --unit, "${params.unit}", --lines=30, --reverse, --since=-15min, --output=cat, --quiet, --no-pager, ";", ",",
      "!", -exec, test, -e, "${params.directory}", ";", -exec, grep, -rqsE, "^[dDvqQ][!+]* +${params.directory}( |$|/)", /etc/tmpfiles.d, /run/tmpfiles.d, /usr/lib/tmpfiles.d, ";",
      -printf, "its declared directory is gone"]
    expect: "result.stdout.endsWith('its declared directory is gone') || result.stdout.matches('(?i)(/[A-Za-z0-9_./@-]+[.](key|pem|crt|cer|cert|conf|cfg|ya?ml|toml|ini|json|env)[^A-Za-z0-9/][^/\\n]{0,40}permission denied|permission denied[^/\\n]{0,10}/[A-Za-z0-9_./@-]+[.](key|pem|crt|cer|cert|conf|cfg|ya?ml|toml|ini|json|env)([^A-Za-z0-9]|$)|permission denied *\\n([^\\n]*\\n){0,3}[^\\n]*(load_cert_chain|use_privatekey|use_certificate))') ? false : null"
    timeout: 3500ms
    reason: What may not open its files does not start, however often it is tried. Who has lost the directory of his socket
      or pid file is helped by another, which makes it.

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
  - name: it_is_failed
    type: systemd_unit
    unit: ${params.unit}
    operation: check
    expect: >-
      result.active_state == 'failed' || result.active_state == 'inactive' &&
      incident.events.exists(e, e.message.matches('(nothing|nobody) starts it again'))
    reason: What was disabled and stopped is to rest, and what runs again needs nothing.
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: its_journal
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(password authentication failed|access denied for user|login was refused|syntax error|unknown (keyword|directive|variable|option)|unrecognized configuration parameter|invalid (option|config|value)|bad config|config[a-z]* (file )?(test )?(error|failed|invalid)|errors? (found )?in (the )?config|address already in use|(pid|lock) ?file .*exists|[.](pid|lock|lck)[^a-z].{0,60}exists|already locked|(seems|is) already running|(another|other) (instance|process|copy) .*running|invalid permissions|permission denied([^ ]| [^f]|$))')"
    timeout_seconds: 10
    fail_action: escalate
    reason: Where its own words blame a setting or a permission, a person has to correct that first.
  - name: what_triggers_it
    type: command
    argv: [systemctl, show, "--property=TriggeredBy", --value, "${params.unit}"]
    timeout_seconds: 10
  - name: its_socket_is_open
    type: systemd_unit
    when: checks.what_triggers_it.stdout.trim().matches('^[^ ]+[.]socket$')
    unit: "${checks.what_triggers_it.stdout.trim()}"
    expect: result.active_state != 'failed'
    timeout_seconds: 10
    reason: Without its socket it ends at once, and with it the next caller starts it.
  - name: it_is_no_loop
    type: condition
    condition: incident.recurrence <= params.max_recurrence
    fail_action: escalate
  - name: it_does_not_trip_over_what_it_reads
    type: condition
    condition: "!checks.?it_is_failed.?crashed_on_start.orValue(false) || !checks.its_journal.stdout.matches(params.misread)"
    fail_action: escalate
    reason: An error in its settings, or of its own logic, comes back at the next start.
  - name: it_misses_no_device
    type: condition
    condition: >-
      !checks.its_journal.stdout.matches("(?im)^(swapon|mount|fsck[.a-z0-9]*|losetup|cryptsetup|mdadm): .*(cannot find the device|can.t find (uuid|label|partuuid)|special device .* does not exist|no such device|read swap header failed|bad superblock)")
    fail_action: escalate
    reason: A disk that is gone, or has something else on it, does not come back by starting what needs it.
  - name: its_settings_are_those_with_which_it_ran
    type: condition
    condition: checks.?it_is_failed.?changed_config_file.orValue('') == ''
    fail_action: escalate
    reason: Somebody changed them since it last ran well, and it ends right after each start. Whether they are wrong
      is for him to say.
  - name: it_is_no_job_that_is_done
    type: condition
    condition: >-
      has(service.port) || has(service.health_url) ||
      !incident.events.exists(e, e.message.contains('ended by itself with success')) ||
      !params.unit.matches('(?i)(import|export|migrat|backup|batch|report|render|transcod|encod|training|index|convert|simulat|crawl|nightly|daily|cleanup|install|setup|job|task)')
    fail_action: escalate
    reason: A job that ended well has done its work, and would do it twice.
  - name: a_restart_loses_nothing
    type: systemd_unit
    unit: ${params.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: forget_the_failure
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: escalate
  - name: start_it_again
    type: systemd_unit
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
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
  - name: it_stays_active
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: The unit was down already; if it fails again it stays failed and a person is told.

metadata:
  name: mysql_foreign_option_loosen
  version: "2.0.0"
  ranked: false
  summary: Prefix tuning options that the server does not know with `loose-`, and start it.
  description: >
    MySQL or MariaDB does not start any more since its configuration has a tuning option that only the other of the
    two, or an older version, knows: "unknown variable 'innodb_dedicated_server=1'", "unknown variable
    'query_cache_size=0'" after an upgrade, a move from MySQL to MariaDB, or advice from the net. Writes `loose-`
    before such options, so that a server that doesn't know them passes over them, and starts it. Options that say
    where data are, who may come in or how it replicates are left to a person.
  tags: [mysql, mariadb, configuration, tuning, upgrade, migration]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona]
  not_when: [the server was killed and its configuration is sound]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: mysql_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    logs:
      - "unknown (variable|option) '"
      - "can't connect to (local |MySQL |MariaDB )?(server|MySQL|MariaDB)"
      - "unit (mysql|mariadb).* failed"
  max_route: execute
  scope: service
  max_duration: 12m
  references:
    - https://mariadb.com/kb/en/configuring-mariadb-with-option-files/
    - https://dev.mysql.com/doc/refman/8.4/en/option-modifiers.html

parameters:
  options:
    type: text_list
    description: The options that affect only speed and memory use, or that newer versions always enable.
    default: [aria_pagecache_buffer_size, information_schema_stats_expiry, innodb_additional_mem_pool_size,
      innodb_buffer_pool_instances, innodb_checksums, innodb_ddl_buffer_size, innodb_ddl_threads,
      innodb_dedicated_server, innodb_doublewrite_batch_size, innodb_doublewrite_pages, innodb_file_io_threads,
      innodb_fsync_threshold, innodb_idle_flush_pct, innodb_log_writer_threads, innodb_page_cleaners,
      innodb_parallel_read_threads, innodb_redo_log_capacity, innodb_support_xa, innodb_thread_concurrency,
      innodb_use_fdatasync, innodb_use_sys_malloc, query_cache_limit, query_cache_min_res_unit, query_cache_size,
      query_cache_type, temptable_max_mmap, temptable_max_ram, temptable_use_mmap, thread_concurrency, thread_pool_size]
  tuning: { obsolete: true }

target:
  # With its real data directory, the server would create a file there.
  config_test: ${service.?config_check_command.orValue(['mariadbd', '--help', '--verbose', '--datadir=/proc'])}

diagnose:
  - name: rejects_a_tuning_option
    type: command
    argv: [timeout, "5", "${target.config_test}"]
    expect_exit: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 124, 127]
    expect: >-
      result.exit > 12 ? null :
      result.stderr.capture("unknown (?:variable|option) '-*([\\w-]+)").replace('-', '_') in params.options
    timeout: 6s
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: service_is_product
    with: { names: mysql|mariadb|percona }
  - use: may_start_after_repair
  - name: still_rejects_a_tuning_option
    type: service
    operation: test_config
    expect: result.output.capture("unknown (?:variable|option) '-*([\\w-]+)").replace('-', '_') in params.options
    fail_action: escalate
    reason: Any other misspelled option might concern its data, access or replication.
  - name: would_not_bootstrap_galera
    type: command
    argv: [my_print_defaults, --mysqld]
    expect: "!result.stdout.matches('(?mi)^--(loose[-_])?wsrep[-_]cluster[-_]address=[^a-z0-9]*gcomm://[^a-z0-9]*$')"
    fail_action: escalate
    reason: With an empty address, a Galera node starts a second cluster.
  - name: no_data_file_is_open
    type: inspect
    source: open_files
    where: item.path.startsWith(service.?data_dir.orValue('/var/lib/mysql') + '/')
    select: item.name
    first: 5
    expect: result.count == 0
    fail_action: escalate
    reason: A start would corrupt a copy that is in progress.
  - name: option
    type: value
    values: { pattern: "'(?m)^[ \\\\t]*((?:' + params.options.join('|').replace('_', '[-_]') + ')[ \\\\t]*(?:=|$))'" }
  - name: files
    type: inspect
    source: files
    path: [/etc/mysql, /etc/my.cnf, /etc/my.cnf.d]
    depth: 3
    pattern: \.cnf$
    where: >-
      item.type == 'file' && item.uid == 0 && item.permissions.matches('^....-..-.$') &&
      item.text.matches(checks.option.pattern)
    select: item.path
    expect: result.count > 0
    fail_action: escalate

steps:
  - name: add_loose_prefix
    type: file
    operation: replace
    path: ${checks.files.items}
    pattern: ${checks.option.pattern}
    replacement: loose-\1
    reason: A server that knows an option still applies it.
  - name: config_is_valid
    type: service
    operation: test_config
    expect: result.valid && !result.output.matches('(?i)unknown suffix|error while setting value')
  - { name: start, type: service, operation: start, timeout: 5m }

verification:
  - use: service_is_healthy
  - name: server_responds
    type: condition
    condition: "!has(facts.mysql) || facts.mysql.responds"
    retries: 30

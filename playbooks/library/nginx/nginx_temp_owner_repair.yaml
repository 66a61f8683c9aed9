metadata:
  name: nginx_temp_owner_repair
  version: "1.0.0"
  description: >
    nginx may not write its temporary files: uploads, large requests and large answers end with 500 or are cut
    off, while pages and small requests work, and its log says open() "/var/lib/nginx/body/0000000033" failed (13:
    Permission denied), or the same of mkdir() and of client_temp, proxy, fastcgi or cache. Somebody changed the
    owner of these directories, by chown -R, a restore or a configuration run. Gives them back to the user of
    nginx's workers. Nothing is opened to others, deleted or restarted.
  tags: [nginx, upload, permissions, ownership, chown, temporary, "500"]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine, angie]
  not_when:
    - no space left on device
    - read-only file system
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
      - { metric: "nginx_*5xx*", direction: above }
    logs:
      - "(open|mkdir|rename|unlink)\\(\\) .*/[0-9<*>/]+\" failed .*permission denied"
      - "(open|mkdir|rename|unlink)\\(\\) .*/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]*temp|cache)/.* failed .*permission denied"
  max_route: execute
  scope: service
  max_duration: 10m
  proof: proven
  references:
    - https://nginx.org/en/docs/http/ngx_http_core_module.html#client_body_temp_path
    - https://nginx.org/en/docs/ngx_core_module.html#user

parameters:
  configuration:
    type: text
    description: The configuration file, which names the user of the workers.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The file that holds the master process's pid.
    from: service.pid_file
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"
  directory:
    type: text
    description: Below it are nginx's temporary directories, and nothing else of these names.
    from: service.nginx_temp_dir
    default: /var/lib/nginx
    pattern: "/(var|srv|opt|usr/local)/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]+)*"
  names:
    type: text
    description: A regular expression over the paths of the temporary directories and what is in them.
    default: ".*/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp|tmp)(/[0-9]+)*"

# `nginx -t` is no mere look here: it makes the directories that the configuration names and gives them to the
# workers, though not what is in them.
diagnose:
  - name: its_directories_are_not_its_own
    measures: true
    type: command
    argv: [find, "${params.directory}", -mindepth, "1", -xdev, -type, d, -regextype, posix-extended, -regex, "${params.names}",
      "(", -user, root, -o, -nouser, -o, "!", -perm, "-u=rwx", ")", -print, -quit]
    expect: result.stdout != ''
    timeout: 3500ms
    reason: nginx itself makes them, and gives them to its workers.
  - name: it_was_denied_to_write_there
    type: condition
    condition: >-
      incident.events.exists(e, e.message.matches('(?i)[(][)] .*' + params.directory + '/.*permission denied'))
  - name: probe_master_process_runs
    type: process
    weight: weak
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1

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
  - name: master_process_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    fail_action: escalate
  - name: its_directory_is_no_link
    type: command
    argv: [find, "${params.directory}", -maxdepth, "0", -type, d]
    expect: result.stdout != ''
    timeout_seconds: 10
    fail_action: escalate
  - name: user_of_its_workers
    type: command
    argv: [sed, -n, -E, "s/^[[:space:]]*user[[:space:]]+([a-z_][a-z0-9_-]*)([[:space:]]+[a-z0-9_-]+)?;.*/\\1/p", "${params.configuration}"]
    expect: result.stdout.trim().matches('^[a-z_][a-z0-9_-]*$') && result.stdout.trim() != 'root'
    timeout_seconds: 5
    fail_action: escalate
    reason: Where the configuration does not name it, a person has to say whose they are.
  - name: its_workers_run_as_this_user
    type: command
    argv: [pgrep, -x, -u, "${checks.user_of_its_workers.stdout.trim()}", nginx]
    timeout_seconds: 5
    fail_action: escalate
  - name: they_are_nobody_elses
    type: command
    argv: [find, "${params.directory}", -mindepth, "1", -xdev, -regextype, posix-extended, -regex, "${params.names}",
      "!", -user, root, "!", -nouser, "!", -user, "${checks.user_of_its_workers.stdout.trim()}", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 60
    fail_action: escalate
    reason: What belongs to a third user may do so for a reason that only people know.

steps:
  - name: have_nginx_make_those_it_names
    type: command
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: Its own test does so, wherever they are. What is in them is left to the next step.
  - name: give_them_back
    type: command
    argv: [find, "${params.directory}", -mindepth, "1", -xdev, -regextype, posix-extended, -regex, "${params.names}",
      "(", -type, d, -o, -type, f, -links, "1", ")", "(", -user, root, -o, -nouser, ")",
      -execdir, chown, --no-dereference, "${checks.user_of_its_workers.stdout.trim()}", "{}", +]
    timeout: 4m
    fail_action: escalate
    reason: nginx numbers what it puts there; files of other names are left alone.
  - name: let_it_in
    type: command
    argv: [runuser, -u, "${checks.user_of_its_workers.stdout.trim()}", --, find, "${params.directory}", -mindepth, "1", -xdev, -type, d, -regextype, posix-extended, -regex, "${params.names}",
      "!", -perm, "-u=rwx", -exec, chmod, "u+rwx", "{}", ";"]
    timeout: 2m
    fail_action: escalate

verification:
  - name: it_may_write_there
    type: command
    argv: [runuser, -u, "${checks.user_of_its_workers.stdout.trim()}", --, find, "${params.directory}", -mindepth, "1", -xdev, -type, d, -regextype, posix-extended, -regex, "${params.names}",
      "!", "(", -readable, -writable, -executable, ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 60
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: nginx gives these directories to its workers whenever it starts.

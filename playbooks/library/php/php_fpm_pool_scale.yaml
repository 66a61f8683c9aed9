metadata:
  name: php_fpm_pool_scale
  version: "2.0.0"
  alias_of: apache_worker_scale
  summary: Raise pm.max_children of a PHP-FPM pool, test the configuration and reload.
  description: >
    PHP-FPM has no free child for requests: "[pool www] server reached pm.max_children setting (5),
    consider raising it", "seems busy (you may need to increase pm.start_servers", the listen queue
    grows, the web server before it logs "upstream timed out" or 504 while memory suffices. Sets
    pm.max_children of the pool to a bounded number, tests it, and reloads FPM gracefully.
  tags: [php-fpm, pool, children, max_children, capacity]
  impact: change
  idempotent: true
  proof: proven
  services: [php-fpm, php]
  not_when:
    - memory of the host is exhausted
    - script or database is slow
    - slow log
  signature:
    series:
      - { metric: health.latency_seconds, direction: above }
      - { metric: health.up, direction: below }
      - { metric: phpfpm_listen_queue, direction: above }
      - { metric: phpfpm_max_children_reached, direction: above }
      - { metric: phpfpm_active_processes, direction: above }
    logs:
      - "server reached (pm\\.)?max_children"
      - "seems busy \\(you may need to increase"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.php.net/manual/en/install.fpm.configuration.php

parameters:
  configuration: { from: service.php_fpm_pool, default: /etc/php/8.2/fpm/pool.d/www.conf }
  directive: { default: pm.max_children }
  children:
    type: integer
    description: The new limit. Each child may need as much memory as the largest does now.
    from: service.php_fpm_children
    default: 50
    min: 2
    max: 5000
  error_log: { from: service.log_path, default: /var/log/php8.2-fpm.log }
  message: { default: max_children }
  workers: { obsolete: true, description: Use `children`. }

target: { new_limit: "${params.children}", config_test: "${service.php_fpm_test}" }

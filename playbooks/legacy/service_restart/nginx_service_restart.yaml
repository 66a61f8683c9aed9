metadata:
  name: nginx_service_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Restart nginx after it crashed or stopped responding.
  description: >
    nginx is gone or hangs: its master process died or was killed, nginx.service has failed, its workers are
    stopped, and its health check gets "connection refused", a reset or no answer in time. The configuration
    on disk is valid. Restarts nginx by its unit or the configured command, and watches until pages are served
    again.
  tags: [nginx, restart, down, hang, workers]
  proof: proven
  services: [nginx]
  aliases: [openresty, tengine]
  not_when:
    - nginx -t reports an error in the configuration
    - nginx answers with a status of the upstream
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: nginx_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    events:
      - { kind: unit_down }
      - { kind: unit_suspended }
      - { kind: health_check_failed, service: "*nginx*", cause: [refused, reset, timeout] }
      - { kind: unit_failed, unit: nginx.service }
    logs:
      - "nginx.*(main process exited|killed|is not running)"
      - "worker process [0-9<*>]+ exited on signal"
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/control.html

parameters:
  causes: { default: [crashed, hung, stopped] }
  configuration:
    type: text
    description: The configuration file to test, if the unit does not show it.
    from: service.nginx_conf
    default: ""
    pattern: "(/[A-Za-z0-9_./@-]+)?"
  patience: { obsolete: true }

target:
  nginx_conf: ${params.configuration}

pre_execution_checks:
  - use: service_is_product
    with: { names: "nginx|openresty|tengine" }

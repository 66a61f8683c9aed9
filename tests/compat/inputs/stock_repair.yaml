metadata:
  name: stock_repair
  version: "1.0.0"
  description: >-
    stock health check down: the health check of stock fails and stock responds with 503.
    Calls the repair endpoint of stock.
  idempotent: true
  services: [stock]
  signature:
    series: [{ metric: health.up, direction: below }]
    logs: ["health check .* of stock fails"]
  scope: service

steps:
  - { name: repair, type: http_check, method: POST, url: "http://127.0.0.1:7420/repair" }

verification:
  - { name: healthy, type: http_check, url: "http://127.0.0.1:7420/health", retries: 3 }

no_rollback_reason: The repair has no effect on a healthy service.

metadata:
  name: kiosk_reset
  version: "1.0.0"
  description: >-
    The kiosk shows an outdated catalog, with prices and products that were withdrawn.
    Writes the marker file that makes the kiosk reload its catalog.
  idempotent: true
  services: [kiosk]
  ranked: false
  scope: service

steps:
  - { name: reset, type: script, script: kiosk_reset.sh }

verification:
  - { name: healthy, type: http_check, url: "http://127.0.0.1:7430/health" }

no_rollback_reason: The marker has no effect on a healthy service.

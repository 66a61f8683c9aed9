metadata:
  name: systemd_unit_masked
  version: "2.0.0"
  summary: Notify an operator that a service is down because its unit is masked.
  description: >
    A service is down because somebody put it aside: "Failed to start shop.service: Unit shop.service is masked", the
    unit links to /dev/null, is disabled or was stopped by hand before a piece of work. Nothing is started; a person
    confirms whether it is meant to be down and unmasks it.
  tags: [systemd, unit, masked, intent]
  impact: change
  idempotent: true
  services: []
  signature:
    logs:
      - "unit [^ ]+ is masked"
      - "is masked"
  max_route: escalate
  proof: linted

diagnose:
  - { name: unit_is_masked, type: condition, condition: "facts.unit.load_state == 'masked'", measures: true }

metadata:
  name: systemd_unit_masked
  version: "1.0.0"
  description: >
    A service is down because somebody put it aside: "Failed to start shop.service: Unit shop.service
    is masked", the unit links to /dev/null, is disabled or was stopped by hand before a piece of
    work. Nothing is started; a person confirms whether it is meant to be down and unmasks it.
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
  - name: it_is_masked
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=LoadState, --value, "${service.unit}"]
    expect: result.stdout == 'masked'

metadata:
  name: vault_unseal
  version: "1.0.0"
  description: >
    A HashiCorp Vault node is sealed after a restart or a host reboot: "Vault is sealed", VaultSealed
    fires, vault status shows Sealed true, sys/health answers 503, applications get "error performing
    token check: Vault is sealed". Gives the key shares that the operator has put on this host, or, with
    auto-unseal, restarts Vault so that it asks its key service again.
  tags: [vault, sealed, unseal, secrets]
  impact: change
  idempotent: true
  services: [vault]
  aliases: [openbao]
  not_when:
    - sealed by operator breach
    - storage backend unavailable
    - not initialized
  signature:
    series:
      - { metric: "vault_core_unsealed", direction: below }
      - { metric: "vault_*_unsealed", direction: below }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "vault is sealed"
      - "vault ?sealed"
  max_route: ask
  scope: service
  max_duration: 5m
  proof: linted
  references:
    - https://developer.hashicorp.com/vault/docs/concepts/seal
    - https://developer.hashicorp.com/vault/api-docs/system/unseal

parameters:
  unit:
    type: text
    description: The unit of Vault, where systemd runs the host.
    from: service.unit
    default: vault.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  address:
    type: text
    description: This node's own address.
    from: service.url
    default: https://127.0.0.1:8200
    pattern: "https?://[A-Za-z0-9.:_-]+"
  curl:
    type: text_list
    description: How curl reaches it.
    from: service.curl_options
    default: ["--silent", "--show-error", "--max-time", "10"]
  share_1:
    type: text
    description: 'A file that holds {"key":"…"} with the first share, readable by root alone; empty
      where there is none.'
    from: service.unseal_share_1
    default: ""
    pattern: "|/[A-Za-z0-9_./-]+"
  share_2:
    type: text
    description: The second.
    from: service.unseal_share_2
    default: ""
    pattern: "|/[A-Za-z0-9_./-]+"
  share_3:
    type: text
    description: The third.
    from: service.unseal_share_3
    default: ""
    pattern: "|/[A-Za-z0-9_./-]+"

diagnose:
  - name: it_is_sealed
    type: command
    argv: [curl, "${params.curl}", --max-time, "4", "${params.address}/v1/sys/seal-status"]
    expect: result.stdout.contains('"sealed":true') && result.stdout.contains('"initialized":true')
    timeout: 3500ms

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
  - name: seal_before
    type: command
    argv: [curl, "${params.curl}", "${params.address}/v1/sys/seal-status"]
    expect: result.stdout.contains('"sealed":true') && result.stdout.contains('"initialized":true')
    timeout_seconds: 15
    reason: An open one needs nothing; one that was never initialised needs a person.
  - name: there_is_a_way
    type: condition
    condition: "!checks.seal_before.stdout.contains('\"type\":\"shamir\"') || params.share_1 != ''"
    fail_action: escalate
    reason: The holders of the key shares have to come together.

steps:
  - name: ask_the_key_service_again
    type: systemd_unit
    when: "!checks.seal_before.stdout.contains('\"type\":\"shamir\"')"
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60
    fail_action: escalate
  - name: give_the_first_share
    type: command
    when: checks.seal_before.stdout.contains('"type":"shamir"') && params.share_1 != ''
    argv: [curl, "${params.curl}", --fail, -X, PUT, --output, /dev/null, --data, "@${params.share_1}", "${params.address}/v1/sys/unseal"]
    timeout_seconds: 15
    fail_action: escalate
    reason: From its file, so that it is in no argument and no record.
  - name: give_the_second_share
    type: command
    when: checks.seal_before.stdout.contains('"type":"shamir"') && params.share_2 != ''
    argv: [curl, "${params.curl}", --fail, -X, PUT, --output, /dev/null, --data, "@${params.share_2}", "${params.address}/v1/sys/unseal"]
    timeout_seconds: 15
    fail_action: escalate
  - name: give_the_third_share
    type: command
    when: checks.seal_before.stdout.contains('"type":"shamir"') && params.share_3 != ''
    argv: [curl, "${params.curl}", --fail, -X, PUT, --output, /dev/null, --data, "@${params.share_3}", "${params.address}/v1/sys/unseal"]
    timeout_seconds: 15
    fail_action: escalate

verification:
  - name: it_is_open
    type: command
    argv: [curl, "${params.curl}", "${params.address}/v1/sys/seal-status"]
    expect: result.stdout.contains('"sealed":false')
    timeout_seconds: 15
    retries: 30
    retry_delay: 2s
    hold: 10s
  - name: it_serves
    type: command
    argv: [curl, "${params.curl}", --fail, --output, /dev/null, "${params.address}/v1/sys/health?standbyok=true&perfstandbyok=true"]
    timeout_seconds: 15
    retries: 15
    retry_delay: 2s

no_rollback_reason: Sealing it again would take the secrets from everybody.

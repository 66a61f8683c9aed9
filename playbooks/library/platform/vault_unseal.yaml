metadata:
  name: vault_unseal
  version: "2.0.0"
  summary: Unseal Vault with the key shares on this host, or restart it if it uses auto-unseal.
  description: >
    A HashiCorp Vault node is sealed after a restart or a host reboot: "Vault is sealed", VaultSealed fires, vault
    status shows Sealed true, sys/health answers 503, applications get "error performing token check: Vault is
    sealed". Gives the key shares that the operator has put on this host, or, with auto-unseal, restarts Vault so that
    it asks its key service again.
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
    description: Vault's unit.
    from: service.unit
    default: vault.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  address:
    type: text
    description: The address of this node.
    from: service.url
    default: https://127.0.0.1:8200
    pattern: "https?://[A-Za-z0-9.:_-]+"
  curl:
    type: text_list
    description: The options of curl.
    from: service.curl_options
    default: [--silent, --show-error, --max-time, "10"]
  share_1:
    type: text
    description: 'A file that only root can read, with the first key share as {"key":"…"}.'
    from: service.unseal_share_1
    default: ""
    pattern: "|/[A-Za-z0-9_./-]+"
  share_2:
    type: text
    description: The file with the second share, if any.
    from: service.unseal_share_2
    default: ""
    pattern: "|/[A-Za-z0-9_./-]+"
  share_3:
    type: text
    description: The file with the third share, if any.
    from: service.unseal_share_3
    default: ""
    pattern: "|/[A-Za-z0-9_./-]+"

diagnose:
  - name: vault_is_sealed
    type: command
    argv: [curl, "${params.curl}", --max-time, "4", "${params.address}/v1/sys/seal-status"]
    expect: result.stdout.contains('"sealed":true') && result.stdout.contains('"initialized":true')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: status
    type: command
    argv: [curl, "${params.curl}", "${params.address}/v1/sys/seal-status"]
    expect: result.stdout.contains('"sealed":true') && result.stdout.contains('"initialized":true')
  - name: seal
    type: value
    values:
      needs_shares: checks.status.stdout.contains('"type":"shamir"')
    expect: "!result.needs_shares || params.share_1 != ''"
    fail_action: escalate
    reason: Without shares on this host, their holders must unseal Vault.

steps:
  - name: restart_to_auto_unseal
    type: systemd_unit
    when: "!checks.seal.needs_shares"
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout: 60s
  - use: vault_submit_share
    name: submit_first_share
    when: checks.seal.needs_shares
    with: { file: "${params.share_1}", address: "${params.address}", curl: "${params.curl}" }
  - use: vault_submit_share
    name: submit_second_share
    when: checks.seal.needs_shares
    with: { file: "${params.share_2}", address: "${params.address}", curl: "${params.curl}" }
  - use: vault_submit_share
    name: submit_third_share
    when: checks.seal.needs_shares
    with: { file: "${params.share_3}", address: "${params.address}", curl: "${params.curl}" }

verification:
  - name: vault_is_unsealed
    type: command
    argv: [curl, "${params.curl}", "${params.address}/v1/sys/seal-status"]
    expect: result.stdout.contains('"sealed":false')
    retries: 30
    retry_delay: 2s
    hold: 10s
  - name: vault_is_healthy
    type: command
    argv: [curl, "${params.curl}", --fail, --output, /dev/null,
      "${params.address}/v1/sys/health?standbyok=true&perfstandbyok=true"]
    retries: 15
    retry_delay: 2s

no_rollback_reason: Sealing Vault again requires a privileged token, which Hale does not have.

metadata:
  name: minio_disk_heal
  version: "2.0.0"
  summary: Heal the objects of a MinIO cluster after a drive or node was offline.
  description: >
    MinIO has drives offline or objects that lack redundancy after a drive or node was away: "drive is
    offline", "Write quorum could not be met", drives offline are above zero, healing is pending.
    Checks that the cluster has its write quorum and that drives are back, starts healing and checks
    that the health endpoint stays good.
  tags: [minio, drive, offline, heal, object-storage]
  impact: change
  idempotent: true
  services: [minio]
  not_when:
    - the drive has been replaced by an empty one of another size
    - more drives are offline than parity allows
  signature:
    series:
      - { metric: "minio_cluster_drive_offline_total*", direction: above }
      - { metric: "minio_cluster_disk_offline_total*", direction: above }
      - { metric: "minio_cluster_nodes_offline_total*", direction: above }
      - { metric: "minio_cluster_health_erasure_set_healing_drives*", direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "(drive|disk) .*(is )?(offline|not found|faulty)"
      - "(read|write) quorum could not be"
      - "unable to (read|write) .*format\\.json"
  max_route: ask
  scope: service
  max_duration: 1h
  references:
    - https://min.io/docs/minio/linux/operations/concepts/healing.html
    - https://min.io/docs/minio/linux/reference/minio-mc-admin/mc-admin-heal.html

parameters:
  alias:
    type: text
    description: The cluster's alias in `mc`.
    from: service.mc_alias
    pattern: "[A-Za-z][A-Za-z0-9_-]*"
  url:
    type: text
    description: The URL of the server.
    from: service.url
    default: http://127.0.0.1:9000
    pattern: "https?://[A-Za-z0-9_.:-]+"

diagnose:
  - name: has_write_quorum
    type: http_check
    url: ${params.url}/minio/health/cluster
    timeout: 3500ms
  - name: server_is_live
    type: http_check
    url: ${params.url}/minio/health/live
    timeout: 3500ms
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_has_write_quorum
    type: http_check
    url: ${params.url}/minio/health/cluster
    timeout: 10s
    retries: 3
    fail_action: escalate
    reason: Healing needs a write quorum.

steps:
  - name: heal
    type: command
    argv: [mc, --json, admin, heal, --recursive, "${params.alias}"]
    timeout: 50m
    fail_action: escalate

verification:
  - name: no_drive_is_offline
    type: command
    argv: [mc, --json, admin, info, "${params.alias}"]
    expect: "!result.stdout.contains('\"state\":\"offline\"')"
    timeout: 30s
    retries: 5
    retry_delay: 5s
  - name: cluster_stays_healthy
    type: http_check
    url: ${params.url}/minio/health/cluster
    timeout: 10s
    hold: 10s

no_rollback_reason: Healing only rewrites missing or damaged parts of objects.

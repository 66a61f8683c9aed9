metadata:
  name: k8s_pvc_expand
  version: "1.0.0"
  description: >
    A Kubernetes persistent volume runs full: KubePersistentVolumeFillingUp fires, available bytes
    of a claim (kubelet_volume_stats_available_bytes) come near zero, the pod that writes to it logs
    "No space left on device" while the node's own disks have room. Requests a larger size for the
    claim, where its storage class allows expansion, and waits until volume and file system have
    grown.
  tags: [kubernetes, pvc, volume, storage, capacity]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - volume inodes
    - node diskpressure
    - multi attach error
  signature:
    series:
      - { metric: kubelet_volume_stats_available_bytes, direction: below }
      - { metric: kubelet_volume_stats_used_bytes, direction: above }
      - { metric: "*persistentvolume*usage*", direction: above }
    logs:
      - "kubepersistentvolumefillingup"
      - "persistentvolume claimed by .* is only .* free"
  max_route: ask
  scope: service
  max_duration: 30m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/storage/persistent-volumes/#expanding-persistent-volumes-claims

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  namespace:
    type: text
    description: The namespace.
    from: incident.labels.namespace
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  claim:
    type: text
    description: The persistent volume claim that fills up.
    from: incident.labels.persistentvolumeclaim
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  new_size:
    type: text
    description: The new size; empty takes half as much again as there is.
    from: service.volume_size
    default: ""
    pattern: "|[1-9][0-9]*(Gi|Ti)"

diagnose:
  - name: its_class_lets_it_grow
    type: command
    argv: [kubectl, "${params.cluster}", get, storageclasses, -o, "jsonpath={.items[*].allowVolumeExpansion}"]
    expect: result.stdout.contains('true')
    timeout: 3500ms
    weight: weak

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
  - name: it_is_bound
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o, "jsonpath={.status.phase}"]
    expect: result.stdout == 'Bound'
    timeout_seconds: 20
    fail_action: escalate
  - name: size_before
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o, "jsonpath={.status.capacity.storage}"]
    expect: params.new_size != '' || result.stdout in ['1Gi', '2Gi', '4Gi', '5Gi', '8Gi', '10Gi', '15Gi', '16Gi', '20Gi', '25Gi', '30Gi', '32Gi', '40Gi', '50Gi', '64Gi', '75Gi', '100Gi', '128Gi', '150Gi', '200Gi', '250Gi', '256Gi', '300Gi', '400Gi', '500Gi', '512Gi', '1Ti']
    timeout_seconds: 20
    fail_action: escalate
    reason: Of an unusual size give `new_size`.
  - name: no_expansion_is_under_way
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o, "jsonpath={.spec.resources.requests.storage}"]
    expect: result.stdout == checks.size_before.stdout
    timeout_seconds: 20
    fail_action: escalate
    reason: One that was asked for earlier and has not come is looked at by a person.
  - name: storage_class
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o, "jsonpath={.spec.storageClassName}"]
    expect: result.stdout != ''
    timeout_seconds: 20
    fail_action: escalate
  - name: its_class_allows_expansion
    type: command
    argv: [kubectl, "${params.cluster}", get, storageclass, "${checks.storage_class.stdout}", -o, "jsonpath={.allowVolumeExpansion}"]
    expect: result.stdout == 'true'
    timeout_seconds: 20
    fail_action: escalate

steps:
  - name: ask_for_more
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, pvc, "${params.claim}", --type=merge, -p, "{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"${params.new_size != '' ? params.new_size : {'1Gi': '2Gi', '2Gi': '4Gi', '4Gi': '8Gi', '5Gi': '10Gi', '8Gi': '12Gi', '10Gi': '15Gi', '15Gi': '20Gi', '16Gi': '24Gi', '20Gi': '30Gi', '25Gi': '40Gi', '30Gi': '45Gi', '32Gi': '48Gi', '40Gi': '60Gi', '50Gi': '75Gi', '64Gi': '96Gi', '75Gi': '100Gi', '100Gi': '150Gi', '128Gi': '192Gi', '150Gi': '200Gi', '200Gi': '300Gi', '250Gi': '350Gi', '256Gi': '384Gi', '300Gi': '400Gi', '400Gi': '550Gi', '500Gi': '700Gi', '512Gi': '768Gi', '1Ti': '1536Gi'}[checks.size_before.stdout]}\"}}}}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: the_file_system_has_grown
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o, "jsonpath={.status.capacity.storage}"]
    expect: result.stdout != '' && result.stdout != checks.size_before.stdout
    timeout_seconds: 20
    retries: 60
    retry_delay: 20s
    reason: Some drivers grow the file system only when the pod starts again; then a person is told.
  - name: the_claim_is_still_bound
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o, "jsonpath={.status.phase}"]
    expect: result.stdout == 'Bound'
    timeout_seconds: 20
    hold: 10s

no_rollback_reason: A claim can't be made smaller again.

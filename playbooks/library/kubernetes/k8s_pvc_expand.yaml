metadata:
  name: k8s_pvc_expand
  version: "2.1.0"
  summary: Request a larger size for a persistent volume claim that is filling up.
  description: >
    A Kubernetes persistent volume runs full: KubePersistentVolumeFillingUp fires, available bytes of a claim
    (kubelet_volume_stats_available_bytes) come near zero, the pod that writes to it logs "No space left on device"
    while the node's own disks have room. Requests a larger size for the claim, where its storage class allows
    expansion, and waits until volume and file system have grown.
  tags: [kubernetes, pvc, volume, storage, capacity]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [volume inodes, node diskpressure, multi attach error]
  signature:
    series:
      - { metric: kubelet_volume_stats_available_bytes, direction: below }
      - { metric: kubelet_volume_stats_used_bytes, direction: above }
      - { metric: "*persistentvolume*usage*", direction: above }
    events:
      - { kind: alert, name: [KubePersistentVolumeFillingUp, "KubernetesVolume*Space", "KubernetesVolumeFull*"] }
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
    description: The options with which kubectl connects to the cluster.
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
    description: The new size. If empty, `size_steps` determines it.
    from: service.volume_size
    default: ""
    pattern: "|[1-9][0-9]*(Gi|Ti)"
  size_steps:
    type: text_list
    description: The next size for particular ones, as `CURRENT=NEXT`. Any other grows by half.
    default: []
    pattern: "[0-9]+[GT]i=[0-9]+[GT]i"

diagnose:
  - name: some_class_allows_expansion
    type: command
    argv: [kubectl, "${params.cluster}", get, storageclasses, -o, "jsonpath={.items[*].allowVolumeExpansion}"]
    expect: result.stdout.contains('true')
    timeout: 7s
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: claim_is_bound
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o,
      "jsonpath={.status.phase}"]
    expect: result.stdout == 'Bound'
    timeout: 20s
    fail_action: escalate
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      namespace: "${params.namespace}"
      resource: "persistentvolumeclaims/${params.claim}"
  - name: capacity
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o,
      "jsonpath={.status.capacity.storage}"]
    expect: result.stdout.matches('^[0-9]+[A-Za-z]*$')
    timeout: 20s
    fail_action: escalate
  - name: size
    type: value
    values:
      matching: params.size_steps.filter(s, s.startsWith(checks.capacity.stdout + '='))
      listed: result.matching.join(' ').capture('=([0-9]+[GT]i)')
      amount: int(checks.capacity.stdout.capture('^[0-9]+'))
      unit: checks.capacity.stdout.capture('[A-Za-z]+$')
      grown: >-
        result.unit == 'Ti' ? string(result.amount * 1536) + 'Gi' : string((3 * result.amount + 1) / 2) + result.unit
      next: "params.new_size != '' ? params.new_size : (result.listed != '' ? result.listed : result.grown)"
    fail_action: escalate
  - name: no_expansion_is_pending
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o,
      "jsonpath={.spec.resources.requests.storage}"]
    expect: result.stdout == checks.capacity.stdout
    timeout: 20s
    fail_action: escalate
    reason: An operator must find out why an earlier expansion has not completed.
  - name: storage_class
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o,
      "jsonpath={.spec.storageClassName}"]
    expect: result.stdout != ''
    timeout: 20s
    fail_action: escalate
  - name: class_allows_expansion
    type: command
    argv: [kubectl, "${params.cluster}", get, storageclass, "${checks.storage_class.stdout}", -o,
      "jsonpath={.allowVolumeExpansion}"]
    expect: result.stdout == 'true'
    timeout: 20s
    fail_action: escalate

steps:
  - name: request_size
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, pvc, "${params.claim}", --type=merge, -p,
      '{"spec":{"resources":{"requests":{"storage":"${checks.size.next}"}}}}']
    fail_action: escalate

verification:
  - name: capacity_has_grown
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o,
      "jsonpath={.status.capacity.storage}"]
    expect: result.stdout != '' && result.stdout != checks.capacity.stdout
    timeout: 20s
    retries: 60
    retry_delay: 20s
    reason: Some drivers grow the file system only when the pod restarts, which is left to an operator.
  - name: claim_is_still_bound
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pvc, "${params.claim}", -o,
      "jsonpath={.status.phase}"]
    expect: result.stdout == 'Bound'
    timeout: 20s
    hold: 10s

no_rollback_reason: A claim cannot be shrunk.

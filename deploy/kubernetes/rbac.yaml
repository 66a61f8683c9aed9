# The read-only permissions of [telemetry.kubernetes], for the service account in daemonset.yaml.
# docs/sources/kubernetes.md lists those that playbooks need to make changes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hale
rules:
  - apiGroups: [""]
    resources: [nodes, events, pods]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets, daemonsets]
    verbs: [get, list, watch]
  - apiGroups: [batch]
    resources: [cronjobs, jobs]
    verbs: [get, list, watch]
  # Only playbooks read the rest.
  - apiGroups: [""]
    resources: [persistentvolumeclaims, services]
    verbs: [get]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [get]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, volumeattachments]
    verbs: [get, list]
  - apiGroups: [argoproj.io, helm.toolkit.fluxcd.io, kustomize.toolkit.fluxcd.io]
    resources: [applications, helmreleases, kustomizations]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hale
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: hale }
subjects:
  - { kind: ServiceAccount, name: hale, namespace: hale }

# Runs Hale on every Kubernetes node without Helm. The node runs in the host's namespaces, where the
# pod's files are below /run/hale/container. See docs/install.md.
apiVersion: v1
kind: Namespace
metadata:
  name: hale
---
# GKE admits a critical pod only if a quota in its namespace covers its priority class.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: hale
  namespace: hale
spec:
  hard: { pods: 1G }
  scopeSelector:
    matchExpressions:
      - { scopeName: PriorityClass, operator: In, values: [system-node-critical] }
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hale
  namespace: hale
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: hale
  namespace: hale
data:
  hale.toml: |
    [node]
    environment = "production"
    # Before you apply the DaemonSet, run `hale init --admin NAME --data-dir /var/lib/hale` on one
    # host. The other pods join through the seeds. As that admin, create their token with
    # `hale token create --uses N`, and store it in the Secret hale-join under the key `token`.
    [cluster]
    bind = "0.0.0.0:7118"
    seeds = ["node-1.example.internal:7118", "node-2.example.internal:7118"]
    token_file = "/run/hale/container/run/secrets/hale/token"
    [telemetry]
    interval = "30s"
    # One pod at a time reads nodes, workloads and Warning events, with the role in rbac.yaml.
    [telemetry.kubernetes]
    token_file = "/run/hale/container/run/secrets/kubernetes.io/serviceaccount/token"
    ca_file = "/run/hale/container/run/secrets/kubernetes.io/serviceaccount/ca.crt"
    kubectl_options = ["--kubeconfig=/run/hale/kubeconfig", "--cache-dir=/run/hale/kube-cache"]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: hale
  namespace: hale
  labels: { app.kubernetes.io/name: hale }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: hale }
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: { maxUnavailable: 1 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: hale }
    spec:
      serviceAccountName: hale
      hostPID: true
      hostNetwork: true
      priorityClassName: system-node-critical
      tolerations: [{ operator: Exists }]
      terminationGracePeriodSeconds: 60
      containers:
        - name: hale
          image: hale:0.14.0
          command: [/usr/bin/hale-on-host]
          args: [node, --config, /run/hale/container/etc/hale/hale.toml, --data-dir, /var/lib/hale]
          env:
            - name: HALE_HOST
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
          securityContext:
            privileged: true
          startupProbe:
            httpGet: { host: 127.0.0.1, path: /healthz, port: 7117 }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { host: 127.0.0.1, path: /healthz, port: 7117 }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { host: 127.0.0.1, path: /readyz, port: 7117 }
            periodSeconds: 5
          resources:
            requests: { cpu: 20m, memory: 64Mi }
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: config, mountPath: /etc/hale, readOnly: true }
            - { name: state, mountPath: /var/lib/hale }
            - { name: join, mountPath: /run/secrets/hale, readOnly: true }
      volumes:
        - { name: config, configMap: { name: hale } }
        - { name: state, hostPath: { path: /var/lib/hale, type: DirectoryOrCreate } }
        - { name: join, secret: { secretName: hale-join, optional: true } }

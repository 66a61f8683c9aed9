{{- define "hale.selector" -}}
app.kubernetes.io/name: hale
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "hale.metadata" -}}
name: {{ .Release.Name }}
namespace: {{ .Release.Namespace }}
labels:
  {{- include "hale.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The node runs in the host's mount namespace, where the pod's root is /run/hale/container. */}}
{{- define "hale.config" -}}
[node]
environment = {{ .Values.environment | quote }}
listen = "127.0.0.1:{{ .Values.apiPort }}"

[cluster]
bind = "0.0.0.0:{{ .Values.cluster.port }}"
voters = {{ .Values.cluster.voters }}
seeds = {{ toJson .Values.cluster.seeds }}
token_file = "/run/hale/container/run/secrets/hale/token"
{{- if .Values.watchKubernetes }}

[telemetry.kubernetes]
token_file = "/run/hale/container/run/secrets/kubernetes.io/serviceaccount/token"
ca_file = "/run/hale/container/run/secrets/kubernetes.io/serviceaccount/ca.crt"
kubectl_options = ["--kubeconfig=/run/hale/kubeconfig", "--cache-dir=/run/hale/kube-cache"]
{{- if hasKey .Values "watchNamespaces" }}
namespaces = {{ toJson .Values.watchNamespaces }}
{{- end }}
{{- end }}
{{- if .Values.playbooks }}

[playbooks]
directory = "/run/hale/container/etc/hale-playbooks"
{{- end }}

{{ .Values.config }}
{{- end }}

apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "hale.metadata" . | nindent 2 }}
data:
  hale.toml: |
    {{- include "hale.config" . | nindent 4 }}
{{- with .Values.playbooks }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-playbooks
  namespace: {{ $.Release.Namespace }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}

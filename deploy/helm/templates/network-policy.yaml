{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cartwheel.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "cartwheel.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  # A rule without peers would admit everyone, so an empty list gets no rule.
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "cartwheel.labels" . | nindent 14 }}
      ports: [{ port: 7400 }, { port: 7401 }]
    {{- if .Values.backup.enabled }}
    - from:
        - podSelector:
            matchLabels: {{- include "cartwheel.backupLabels" . | nindent 14 }}
      ports: [{ port: 7400 }]
    {{- end }}
    {{- if .Values.cli.enabled }}
    - from:
        - podSelector:
            matchLabels: {{- include "cartwheel.cliLabels" . | nindent 14 }}
      ports: [{ port: 7400 }, { port: 7402 }]
    {{- end }}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      ports: [{ port: 7400 }, { port: 7402 }{{ if $.Values.redis.enabled }}, { port: 7403 }{{ end }}{{ if $.Values.dynamodb.enabled }}, { port: 7404 }{{ end }}]
    {{- end }}
    {{- if and .Values.podMonitor.enabled .Values.networkPolicy.monitors }}
    - from: {{ toJson .Values.networkPolicy.monitors }}
      ports: [{ port: 7402 }]
    {{- end }}
{{- end }}

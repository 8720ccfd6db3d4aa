{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ merge (include "cartwheel.labels" . | fromYaml) .Values.podMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{- include "cartwheel.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      interval: {{ .Values.podMonitor.interval }}
      tlsConfig:
        # Prometheus connects to a pod's address, and `cartwheel` puts this name into every node's certificate.
        serverName: localhost
        ca:
          secret: { name: {{ .Release.Name }}-prometheus, key: ca.crt }
        cert:
          secret: { name: {{ .Release.Name }}-prometheus, key: client.crt }
        keySecret: { name: {{ .Release.Name }}-prometheus, key: client.key }
      relabelings:
        # The alerts need one job for each cluster, whose name starts with "cartwheel".
        - { targetLabel: job, replacement: cartwheel/{{ .Release.Namespace }}/{{ .Release.Name }} }
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}

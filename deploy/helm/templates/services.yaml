apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cartwheel.labels" . | nindent 4 }}
spec:
  # Native clients and peers reach each node by its own name.
  clusterIP: None
  # Nodes must find each other before they are ready, and operators must reach a cluster that is not ready.
  publishNotReadyAddresses: true
  ipFamilyPolicy: PreferDualStack
  selector: {{- include "cartwheel.labels" . | nindent 4 }}
  ports:
    - { name: client, port: 7400 }
    - { name: bridge, port: 7401 }
---
# HTTP, Redis and DynamoDB clients know one address, which must lead only to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-ready
  labels: {{- include "cartwheel.labels" . | nindent 4 }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {{- include "cartwheel.labels" . | nindent 4 }}
  ports:
    - { name: https, port: 7402 }
    {{- if .Values.redis.enabled }}
    - { name: redis, port: 7403 }
    {{- end }}
    {{- if .Values.dynamodb.enabled }}
    - { name: dynamodb, port: 7404 }
    {{- end }}

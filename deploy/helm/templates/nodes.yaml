apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cartwheel.labels" . | nindent 4 }}
spec:
  # With n = 3, any two nodes may own the same partition.
  minAvailable: {{ sub (len .Values.nodes) 1 }}
  selector:
    matchLabels: {{- include "cartwheel.labels" . | nindent 6 }}
{{- range .Values.nodes }}
{{- if ne (empty .zone) (empty (first $.Values.nodes).zone) }}
{{- fail "only some nodes have a zone: give all nodes a zone, or none" }}
{{- end }}
---
# Each node has its own StatefulSet, since all pods of a StatefulSet mount the same Secrets.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-{{ .id }}
  labels: {{- include "cartwheel.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $.Release.Name }}
  replicas: 1
  # With rolling updates, all StatefulSets would restart their nodes at once.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: {{- include "cartwheel.labels" $ | nindent 6 }}
      cartwheel-node: {{ quote .id }}
  template:
    metadata:
      labels: {{- include "cartwheel.labels" $ | nindent 8 }}
        cartwheel-node: {{ quote .id }}
    spec:
      {{- include "cartwheel.pod" $ | nindent 6 }}
      # There is no preStop hook: a stopped pod stays a member, and returns with its volume.
      terminationGracePeriodSeconds: 120
      {{- with .zone }}
      nodeSelector:
        {{ $.Values.zoneLabel }}: {{ quote . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "cartwheel.labels" $ | nindent 18 }}
      containers:
        - name: cartwheel
          {{- include "cartwheel.container" $ | nindent 10 }}
          args: [serve, --config, /etc/cartwheel/cartwheel.toml, --log, json]
          env:
            # Without a CPU limit, the default would be one shard for each core of the machine.
            - name: CARTWHEEL_NODE__SHARDS
              valueFrom:
                resourceFieldRef:
                  resource: requests.cpu
          ports:
            - { name: client, containerPort: 7400 }
            - { name: bridge, containerPort: 7401 }
            - { name: https, containerPort: 7402 }
            {{- if $.Values.redis.enabled }}
            - { name: redis, containerPort: 7403 }
            {{- end }}
          # Ten minutes to replay the log.
          startupProbe:
            httpGet: { path: /health/live, port: https, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /health/live, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: https, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          resources: {{ toJson $.Values.resources }}
          volumeMounts:
            # No subPath: a file that is mounted by subPath never gets a renewed certificate.
            - { name: config, mountPath: /etc/cartwheel, readOnly: true }
            - { name: data, mountPath: /var/lib/cartwheel }
      volumes:
        - name: config
          projected:
            # 0440
            defaultMode: 288
            sources:
              - configMap:
                  name: {{ $.Release.Name }}
                  items:
                    - { key: node-{{ .id }}.toml, path: cartwheel.toml }
              - secret:
                  name: {{ $.Release.Name }}-{{ .id }}
                  items:
                    {{- range list "ca.crt" "node.crt" "node.key" "cluster.secret" }}
                    - { key: {{ . }}, path: {{ . }} }
                    {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $.Values.storage.size }}
{{- end }}

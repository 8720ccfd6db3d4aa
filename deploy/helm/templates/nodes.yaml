apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cartwheel.labels" . | nindent 4 }}
spec:
  # With n = 3, any two nodes may own the same partition.
  minAvailable: {{ sub (len .Values.nodes) 1 }}
  # Otherwise two unready pods, such as decommissioned nodes, could never be evicted.
  unhealthyPodEvictionPolicy: AlwaysAllow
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
      {{- with $.Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # There is no preStop hook: a stopped pod stays a member, and returns with its volume.
      terminationGracePeriodSeconds: 120
      {{- with .zone }}
      nodeSelector:
        {{ $.Values.zoneLabel }}: {{ quote . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- if eq $.Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "cartwheel.labels" $ | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "cartwheel.labels" $ | nindent 20 }}
          {{- end }}
      containers:
        - name: cartwheel
          {{- include "cartwheel.container" $ | nindent 10 }}
          {{- if and (eq (len $.Values.nodes) 1) (eq (join "," $.Values.cluster.founders) (toString .id)) }}
          # A sole founder needs --bootstrap at its first start, and refuses the flag later.
          # Beside other nodes it never gets the flag, so a lost volume founds no second cluster.
          # Only the store knows whether the founding was finished, so a trial start, which stops at once, asks the node.
          command:
            - sh
            - -c
            - |
              trap exit TERM
              trial=$(cartwheel "$@" --stop-on-stdin-close </dev/null 2>&1)
              case $trial in
                *"the store is uninitialized"*) exec cartwheel "$@" --bootstrap ;;
              esac
              printf '%s\n' "$trial" >&2
              exec cartwheel "$@"
            - cartwheel
          {{- end }}
          {{- $extraArgs := concat $.Values.extraArgs (.extraArgs | default list) }}
          args:
            - serve
            - --config=/etc/cartwheel/cartwheel.toml
            {{- if not (regexMatch "(^| )--log[ =]" (join " " $extraArgs)) }}
            - --log=json
            {{- end }}
            {{- range $extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- if not (dig "node" "shards" 0 $.Values.settings) }}
            # Without a CPU limit, the default would be one shard for each core of the machine.
            - name: CARTWHEEL_NODE__SHARDS
              valueFrom:
                resourceFieldRef:
                  resource: requests.cpu
            {{- end }}
            {{- range $.Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: client, containerPort: 7400 }
            - { name: bridge, containerPort: 7401 }
            - { name: https, containerPort: 7402 }
            {{- if $.Values.redis.enabled }}
            - { name: redis, containerPort: 7403 }
            {{- end }}
            {{- if $.Values.dynamodb.enabled }}
            - { name: dynamodb, containerPort: 7404 }
            {{- end }}
          # Ten minutes to replay the log.
          startupProbe:
            httpGet: { path: /health/live, port: https, scheme: HTTPS }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 600
          livenessProbe:
            httpGet: { path: /health/live, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A decommissioned node exits while its pod stays, so only this probe takes the pod out of the Service.
          # The probe must fail well within listen.drain_ms, which is five seconds.
          readinessProbe:
            httpGet: { path: /health/ready, port: https, scheme: HTTPS }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 2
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
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $.Release.Name }}-{{ .id }}-0 }
---
# Kubernetes refuses a new size in the volumeClaimTemplates of a StatefulSet, but not in a claim.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $.Release.Name }}-{{ .id }}-0
  labels: {{- include "cartwheel.labels" $ | nindent 4 }}
  # The data outlives the release, and the node's entry in `nodes`.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  {{- with $.Values.storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ quote $.Values.storage.size }}
{{- end }}

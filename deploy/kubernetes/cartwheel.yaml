# Three nodes with TLS, for Kubernetes 1.31 or newer. deploy/README.md creates the Secret `cartwheel`.
apiVersion: v1
kind: Service
metadata:
  name: cartwheel
  labels:
    app.kubernetes.io/name: cartwheel
spec:
  # Clients and peers reach each node by its own name.
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: cartwheel
  ports:
    - { name: client, port: 7400 }
    - { name: bridge, port: 7401 }
    - { name: https, port: 7402 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cartwheel
  labels:
    app.kubernetes.io/name: cartwheel
spec:
  # With n = 3, any two nodes may own the same partition.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: cartwheel
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cartwheel
  labels:
    app.kubernetes.io/name: cartwheel
spec:
  serviceName: cartwheel
  replicas: 3
  # Pod cartwheel-N is node N.
  ordinals:
    start: 1
  # After an outage, no pod waits for another to be ready. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Time for peers to reconnect and deliver their hints before an update stops the next pod.
  minReadySeconds: 30
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: cartwheel
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cartwheel
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # There is no preStop hook: a stopped pod stays a member, and returns with its volume.
      # The node drains at SIGTERM, for up to listen.drain_ms and 18 s.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: cartwheel
      containers:
        - name: cartwheel
          image: cartwheel:0.1.0
          args: [serve, --config, /etc/cartwheel/cartwheel.toml, --log, json]
          # All pods share one configuration file; these variables override what differs.
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - { name: CARTWHEEL_NODE__ID, value: "$(ID)" }
            - { name: CARTWHEEL_NODE__CLIENT, value: "cartwheel-$(ID).cartwheel.$(NAMESPACE).svc:7400" }
            - { name: CARTWHEEL_NODE__BRIDGE, value: "cartwheel-$(ID).cartwheel.$(NAMESPACE).svc:7401" }
            - { name: CARTWHEEL_NODE__DATA_DIR, value: "/var/lib/cartwheel/node-$(ID)" }
            - { name: CARTWHEEL_TLS__CERTIFICATE, value: "/etc/cartwheel/node-$(ID).crt" }
            - { name: CARTWHEEL_TLS__KEY, value: "/etc/cartwheel/node-$(ID).key" }
            # Without a CPU limit, the default would be one shard for each core of the machine.
            - name: CARTWHEEL_NODE__SHARDS
              valueFrom:
                resourceFieldRef:
                  resource: requests.cpu
          ports:
            - { name: client, containerPort: 7400 }
            - { name: bridge, containerPort: 7401 }
            - { name: https, containerPort: 7402 }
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
          # A Service without publishNotReadyAddresses drops a deleted pod at once, and waits for no probe.
          readinessProbe:
            httpGet: { path: /health/ready, port: https, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          # The node sizes its caches by the memory limit. A CPU limit would add pauses to requests.
          resources:
            requests: { cpu: "2", memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            # No subPath: a file that is mounted by subPath never gets a renewed certificate.
            - { name: config, mountPath: /etc/cartwheel, readOnly: true }
            - { name: data, mountPath: /var/lib/cartwheel }
      volumes:
        - name: config
          secret:
            secretName: cartwheel
            # 0440
            defaultMode: 288
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 50Gi

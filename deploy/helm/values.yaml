# deploy/README.md creates the Secrets. RELEASE stands for the name of the Helm release.

image:
  repository: cartwheel
  # Empty: the chart's appVersion.
  tag: ""
  pullSecrets: []

cluster:
  # Required: cluster.id of the files that `cartwheel cluster init` has written.
  id: ""
  # cluster.founding_version of the same files, or 1 if they lack it. This number never changes, even in an upgrade.
  # The default is that of release 1.0. A new cluster with it begins at cluster version 3, and needs an activation.
  foundingVersion: 1
  # The ids of the founding members. This list never changes, even when a founder leaves.
  # A sole founder must be the only entry of `nodes` at the installation.
  founders: [1, 2, 3]

# The nodes that run. Node N has the Secret RELEASE-N.
# `zone` pins a node to the machines with that value of zoneLabel: give all nodes a zone, or none.
# `extraArgs` has flags for one node, as in { id: 2, extraArgs: [--accept-lost-writes] }.
nodes:
  - { id: 1, zone: "" }
  - { id: 2, zone: "" }
  - { id: 3, zone: "" }
zoneLabel: topology.kubernetes.io/zone
tolerations: []
# required: each node needs its own machine. preferred: nodes may share a machine, and then fail together.
antiAffinity: required

# Further flags of `cartwheel serve`, for all nodes.
extraArgs: []
# Further variables of the nodes, in the form of a container's `env`.
extraEnv: []
# An existing ServiceAccount for the nodes. Empty: the namespace's default. No pod mounts a token of the Kubernetes API.
serviceAccountName: ""

# Further settings of config/default.toml, by section, as in { repair: { slow_request_ms: 50 } }.
settings: {}

# A node has one shard for each requested core unless settings.node.shards is set, and sizes its caches by the memory limit.
# A CPU limit would add pauses to requests.
resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }

storage:
  # The size can grow if the class has allowVolumeExpansion, and can never shrink.
  size: 50Gi
  # Empty: the default class.
  className: ""
  # Declares that the class encrypts its volumes, so that the DynamoDB API accepts SSESpecification. It encrypts nothing.
  encrypted: false

redis:
  # The Redis protocol on port 7403, with TLS.
  enabled: false

dynamodb:
  # The DynamoDB API on port 7404, with TLS.
  enabled: false

networkPolicy:
  enabled: true
  # The peers that may reach the client, HTTP, Redis and DynamoDB ports: by default all pods of the namespace.
  clients:
    - podSelector: {}
  # The peers that may reach the HTTP port if podMonitor is enabled.
  monitors:
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }

# Needs the Prometheus Operator, and the Secret RELEASE-prometheus.
podMonitor:
  enabled: false
  interval: 15s
  # The labels by which your Prometheus selects PodMonitors.
  labels: {}

# Needs the Secret RELEASE-backup.
backup:
  enabled: false
  schedule: "0 3 * * *"
  # Kubernetes stops a backup after this time, 23 hours; the next backup reuses the saved slices.
  activeDeadlineSeconds: 82800
  # s3://BUCKET/PREFIX, or a directory in /backups.
  target: ""
  # For S3: a Secret with AWS_ACCESS_KEY_ID and the other variables of docs/operating/BACKUP.md.
  envSecret: ""
  # For a directory: an existing PersistentVolumeClaim, which is mounted at /backups.
  claim: ""
  # The newest `keep` backups stay, and so does each backup that a restore to a time within `keepFor` needs.
  keep: 7
  keepFor: 6d
  # A pod that runs `backup follow`: between the backups, it copies the changes of the buckets with a history.
  # That pod and the CronJob share the other values of `backup`, so a claim needs the access mode ReadWriteMany.
  follow:
    enabled: false
    interval: 10s
  extraEnv: []
  # For S3 with a web identity.
  serviceAccountName: ""
  resources:
    requests: { cpu: 500m, memory: 512Mi }

# A pod for the command line. Needs the Secret RELEASE-cli: whoever may exec in the pod acts as that Secret's user.
cli:
  enabled: false
  # These four values are as under `backup`, and give a restore access to the backups.
  envSecret: ""
  claim: ""
  extraEnv: []
  serviceAccountName: ""
  resources:
    requests: { cpu: 10m, memory: 64Mi }

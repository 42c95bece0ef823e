# README.md shows how to install, upgrade and resize a cluster.
# Below, NAME is the release's name, with -apexkv appended unless it contains that word.

image:
  # Required. Build it from src/deploy/Dockerfile, and push it to your registry.
  repository: ""
  # Default: the chart's appVersion. It may end in @sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Replaces NAME. It is part of the nodes' ids, so it cannot change later.
fullnameOverride: ""

# 3, 5 or 7 nodes, or 1 for a trial. An ordinary upgrade refuses to change it.
replicas: 3

# The Secret with root's password in the key root.secret, of at least 32 bytes. Default: NAME.
# The chart generates no secret, so no upgrade or GitOps sync can replace one.
existingSecret: ""

tls:
  # secret:       existingSecret also has ca.pem, and 0.node.pem, 0.node.key and so on for the ids
  #               NAME-0.NAME-nodes.NAMESPACE.svc:8001 and so on.
  # cert-manager: it issues and renews a certificate for each node.
  # none:         no TLS. Whoever reaches the pods can pose as a node, and read and change all data.
  source: secret
  certManager:
    # Such as {kind: ClusterIssuer, name: ours}. It must sign URIs and provide ca.crt, and whoever can use it
    # can pose as a node. Default: a CA for this release alone.
    issuerRef: {}
    # Further names that clients connect to, such as that of a load balancer.
    extraDnsNames: []
    clusterDomain: cluster.local

# The one address for applications, NAME.NAMESPACE.svc. It leads to the ready pods.
service:
  type: ClusterIP
  # For the Redis protocol and the native one.
  port: 6379
  annotations: {}

redis:
  # standalone, or cluster for Redis Cluster clients. Those go on to the pods' own names, which resolve
  # only inside Kubernetes.
  mode: standalone
  # HOST:PORT, such as NAME.NAMESPACE.svc:6379. Before a pod stops, it asks Redis clients to reconnect there.
  # Set it only if ALL of them connect to this address, and only in standalone mode.
  advertiseBalancer: ""

etcd:
  # Serve the etcd API on port 2379.
  enabled: false

# Further flags of `apexkv --help`, such as {log-format: json, browse: true}. $(POD) is the pod's name.
settings: {}

# A stop takes at most settings.drain-delay (5s in this chart), plus 5 s, plus settings.request-timeout (5s).
terminationGracePeriodSeconds: 30

# Each node's volume. It outlives the release.
persistence:
  size: 20Gi
  storageClass: ""

resources:
  requests: {cpu: 1, memory: 1Gi}
  # A node sizes its index and its buffers by this limit.
  limits: {memory: 2Gi}

# No two nodes share a value of this label. Empty allows several on one machine, for a trial.
antiAffinityTopologyKey: kubernetes.io/hostname
nodeAffinity: {}
priorityClassName: ""
podAnnotations: {}

# These five apply to all pods of the chart.
podLabels: {}
nodeSelector: {}
tolerations: []
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# After an upgrade or a rollback, a Job evicts each outdated pod once the cluster can spare it.
rollout:
  # Without the Job, a pod stays as it is until you evict it.
  enabled: true
  # Any image with sh, sed and curl 7.76 or later.
  image: curlimages/curl:8.11.1
  # The Job goes on for this long, also after Helm's --timeout.
  deadlineSeconds: 3600
  resources:
    requests: {cpu: 10m, memory: 16Mi}
    limits: {memory: 64Mi}

# The continuous backup.
archiver:
  enabled: false
  # Its login, in the keys username and password. Default: NAME-archiver. `helm get notes` shows how to create it.
  existingSecret: ""
  retain: 7d
  # It outlives the release. Choose a class whose volumes also outlive the nodes' disks.
  persistence:
    size: 200Gi
    storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 2Gi}

# A PodMonitor for the Prometheus Operator.
monitor:
  enabled: false
  # Its login, like the archiver's. Default: NAME-monitor.
  existingSecret: ""
  interval: 15s
  # Those that your Prometheus selects, such as {release: kube-prometheus-stack}.
  labels: {}

# A PrometheusRule. It covers all clusters that a Prometheus scrapes, so enable it in one release only.
alerts:
  enabled: false
  labels: {}

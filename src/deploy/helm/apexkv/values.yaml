# README.md shows how to install, upgrade, restore and resize a cluster.
# Below, NAME is the release's name, with -apexkv appended unless it contains that word.

image:
  # Build it from src/deploy/Dockerfile, and push it to your registry.
  repository: apexkv
  # Default: the chart's appVersion. It may end in @sha256:DIGEST.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Replaces NAME. It is part of the nodes' ids, so it cannot change later.
fullnameOverride: ""

# 3, 5 or 7 nodes, or 1 for a trial. An ordinary upgrade refuses to change it.
replicas: 3

# Recommended. Jobs then create the missing Secrets, renew the certificates, and keep nodes that have all lost their
# volumes from founding an empty cluster. Without it, `helm get notes` shows how to create the Secrets.
generateSecrets: false

# Your own Secret, with root's password of at least 32 bytes in the key root.secret. Default: NAME.
# The chart neither creates it nor renews its certificates.
existingSecret: ""

# Each user gets exactly these permissions, and a Secret NAME-USER with the keys username, password and ca.pem.
# A user that you remove here stays in the cluster, until `apexkv-client user remove`.
users: {}
#  jobs: {database: 3}                                # confined to it; without grants, all its keys
#  shop: {grants: ["read-write:shop/", "read:prices/"]}
#  operator: {admin: true}
#  nightly: {backup: true, existingSecret: ours}      # with the key password

tls:
  # secret:       the cluster's Secret also has ca.pem, and 0.node.pem, 0.node.key and so on for the ids
  #               NAME-0.NAME-nodes.NAMESPACE.svc:8001 and so on.
  # cert-manager: it issues and renews a certificate for each node.
  # none:         no TLS. Whoever reaches the pods can pose as a node, and read and change all data.
  source: secret
  # Further names and addresses that clients connect to, such as those of a load balancer.
  extraHosts: []
  clusterDomain: cluster.local
  certManager:
    # Such as {kind: ClusterIssuer, name: ours}. It must sign URIs and provide ca.crt, and whoever can use it
    # can pose as a node. Default: a CA for this release alone.
    issuerRef: {}
    # The names of the two values above in release 0.3.0.
    extraDnsNames: []
    clusterDomain: ""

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

# No two nodes share a value of this label. Empty allows several on one machine, for a trial. Nodes always prefer separate zones.
antiAffinityTopologyKey: kubernetes.io/hostname
nodeAffinity: {}
priorityClassName: ""
podAnnotations: {}

# Added to the nodes' pods as they are. The variables and the mounts are those of the node's container.
initContainers: []
extraContainers: []
extraVolumes: []
extraVolumeMounts: []
extraEnv: []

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
  # Without the Job, a pod stays as it is until you evict it. If no other value needs a Job either, the chart runs
  # none, and nothing then refuses a new name or issuer.
  enabled: true
  # The values below apply to all Jobs of the chart. Their image needs the commands of BusyBox, and curl 7.76 or later.
  # `helm install` needs this image only for generateSecrets, users or restore.
  image: curlimages/curl:8.11.1
  # A Job goes on for this long, also after Helm's --timeout.
  deadlineSeconds: 3600
  resources:
    requests: {cpu: 10m, memory: 16Mi}
    limits: {memory: 64Mi}
  # For example, to keep out the sidecar of a service mesh, with which a Job would never end.
  podAnnotations: {}

# The continuous backup.
archiver:
  enabled: false
  # Its login, in the keys username and password. Default: NAME-archiver, which generateSecrets creates.
  existingSecret: ""
  retain: 7d
  # It outlives the release. Choose a class whose volumes also outlive the nodes' disks.
  persistence:
    size: 200Gi
    storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 2Gi}
  # As for the nodes. The archive's volume is named archive.
  initContainers: []
  extraContainers: []
  extraVolumes: []
  extraVolumeMounts: []
  extraEnv: []

# Starts the cluster from a backup, but only if the release has no data claims and has not founded a cluster.
restore:
  # A claim in this namespace with an archive or a backup file, such as NAME-archiver.
  existingClaim: ""
  # The file within that volume, or one cluster's folder in an archive of several.
  path: ""
  # For an archive: a time such as "2026-12-26 14:05 UTC", or a revision. Default: the newest state.
  until: ""
  # TTLs do not count the time since the backup.
  pauseTtls: false

# A PodMonitor for the Prometheus Operator.
monitor:
  enabled: false
  # Its login, like the archiver's. Default: NAME-monitor.
  existingSecret: ""
  interval: 15s
  # Those that your Prometheus selects, such as {release: kube-prometheus-stack}.
  labels: {}

# A PrometheusRule. It covers all clusters and proxies that a Prometheus scrapes. With the monitor, ApexKVNoTargets covers this release alone.
alerts:
  enabled: false
  labels: {}
